/* SPDX-License-Identifier: MIT */
/* Child processes that do not outlive the verb that runs them.
 *
 *   ringfs work ------> its worker ------> CMD ------> what CMD starts
 *   the process that    does everything,   with a group of its own,
 *   its user knows      see proc_guard()   or in ours
 *
 * The verb's process and its worker watch each other. When one of them is
 * killed, the other notices and stops all commands, including their
 * descendants: both are subreapers, so orphaned descendants become their
 * children. If both are killed at once, the kernel sends CMD a SIGKILL, and
 * whatever CMD had started still holds the key's open file. To prevent that,
 * `work` has a third process between the two: see proc_add_keeper().
 *
 * Thread: the only one. */
#ifndef FS_CLI_PROC_H
#define FS_CLI_PROC_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct text;

#define PROC_GRACE_MS 5000 /* between SIGTERM and SIGKILL */

#define PROC_NOT_EXECUTABLE 126 /* exit statuses as in env(1) */
#define PROC_NOT_FOUND	    127

/* Fork a child that is killed when this process ends. Returns 0 in the child,
 * or a negative errno. */
pid_t proc_fork(void);

/* A running command. Start from {0}. */
struct proc {
	pid_t pid;     /* 0: not started */
	bool is_group; /* it leads a process group of its own */
	bool reaped;   /* the command itself has ended */
	int status;    /* wait status, as in wait(2) */
};

struct proc_how {
	char *const *argv;
	char *const *environment;
	int in, out, err; /* its standard streams; -1: inherit ours */
	int keep;	  /* descriptor to inherit as it is; -1: none */
	bool group;	  /* make it a process group of its own */
};

/* Allow this process and its children n open files. Commands get the former
 * limit back, as some programs cannot handle high descriptors. 0 or a negative
 * errno. */
int proc_allow_files(unsigned n);

/* Start a command with no signal blocked. 0, or a negative errno if it could
 * not be executed. */
int proc_start(struct proc *p, const struct proc_how *how);

/* Send a signal to the command and its descendants: to its process group, or to
 * all processes below ours. */
void proc_signal(const struct proc *p, int signo);

/* Return whether the command itself has ended, reaped or not. */
bool proc_has_ended(const struct proc *p);

/* Return whether the command and all its descendants have ended. */
bool proc_is_gone(const struct proc *p);

/* Convert a wait status into a shell's exit status: 128 + N for signal N. */
int proc_exit_status(int status);

/* Report that the command name could not be executed, for the reason rc < 0.
 * Returns the exit status, 126 or 127. */
int proc_cannot_run(const char *verb, const char *name, int rc);

/* Return 0 if there is such a command; else like proc_cannot_run(). */
int proc_check_command(const char *verb, const char *name);

/* Kill all descendants of this process and wait until they have ended, for at
 * most PROC_GRACE_MS. */
void proc_end_all(void);

/* Return the parent of the process PID, a name in /proc; 0 if the process has
 * ended. */
pid_t proc_parent(const char *pid);

/* For each process of our user whose environment contains IF_NAME=IF_VALUE, add
 * its value of the variable NAME to out, terminated by a NUL. */
void proc_find_values(const char *name, const char *if_name,
		      const char *if_value, struct text *out);

/* Return a descriptor that becomes readable when a child has ended, or a
 * negative errno. Only for code that runs under proc_guard(). Call
 * proc_hear_children() to clear it. */
int proc_listen_to_children(void);
void proc_hear_children(int fd);

/* Call run in a child process, the worker, and return its exit status.
 *
 * The worker reads the descriptor asked: it gets one byte for each signal that
 * asked this process to end (the signal's number, combined with
 * PROC_FROM_TERMINAL if the terminal sent it to the whole group), and end of
 * file when this process was killed. In run, SIGTERM, SIGINT and SIGHUP are
 * blocked. The service manager is notified that we are ready. */
#define PROC_FROM_TERMINAL 0x80
int proc_guard(const char *verb, int (*run)(void *data, int asked), void *data);

/* Call this first in the run of proc_guard(). It returns in a child, which is
 * the worker from then on. The calling process stays behind as its keeper, in a
 * session of its own. So it survives a SIGKILL for the verb's process group,
 * and kills the commands, which have other groups, and their descendants. */
void proc_add_keeper(const char *verb);

#endif
