/* SPDX-License-Identifier: MIT */
/* The document status/json, as the verbs read it. */
#ifndef FS_CLI_NODES_H
#define FS_CLI_NODES_H

#include <jansson.h>
#include <stdbool.h>

#define NODES_ASK_MS 5000 /* no answer for so long counts as a dead daemon */

struct cli_mount;
struct text;

/* Read the document, from a daemon that may be stopped or dead. json_decref()
 * releases it. 0; -ETIMEDOUT when there was no answer for wait_ms; -ENOTCONN,
 * ... */
int nodes_read(const struct cli_mount *m, int wait_ms, json_t **out);

/* The same for any file of the mount, which is added to out. */
int nodes_read_file(const struct cli_mount *m, const char *path, int wait_ms,
		    struct text *out);

/* Report the error rc of nodes_read() on stderr. Returns the exit status. */
int nodes_refused(const char *verb, const struct cli_mount *m, int rc);

/* Like nodes_read(), but reports an error on stderr. Returns the exit
 * status. */
int nodes_ask(const char *verb, const struct cli_mount *m, json_t **out);

/* Until a daemon with --no-wait is ready, its document has no nodes, queues or
 * counts. nodes_read() and nodes_ask() fail then, but these variants do not. */
int nodes_read_any(const struct cli_mount *m, int wait_ms, json_t **out);
int nodes_ask_any(const char *verb, const struct cli_mount *m, json_t **out);
bool nodes_is_starting(const json_t *document);
/* Return whether such a start has failed for good. */
bool nodes_has_given_up(const json_t *document);
/* Check that the daemon answers. Returns the exit status. */
int nodes_check(const char *verb, const struct cli_mount *m);

/* Return a numeric member of object; 0 if it is missing. */
long long nodes_number(const json_t *object, const char *name);
/* Return a string member of object; "-" if it is missing or empty. Borrowed
 * from object. */
const char *nodes_word(const json_t *object, const char *name);

/* Return the name of node as it is in peers/, without percent-encoding. free()
 * releases it. */
char *nodes_name(const json_t *node);
/* The same for any member, which is percent-encoded if the member flag is true. */
char *nodes_decode(const json_t *object, const char *member, const char *flag);

/* Return a node's state. A node that is only partly reachable, or draining,
 * gets a more telling word than "alive" or "dead": no-tcp, no-udp, draining. */
const char *nodes_state(const json_t *node);

/* Make a JSON string of n bytes. Each byte that is not UTF-8 becomes U+FFFD. */
json_t *nodes_string(const char *bytes, size_t n);

/* Add a string of arbitrary bytes to object, and a flag that says whether it is
 * percent-encoded. */
void nodes_set_bytes(json_t *object, const char *name, const char *bytes,
		     size_t n);

/* Print document on stdout; takes it. */
void nodes_print(json_t *document);

#endif
