/* SPDX-License-Identifier: MIT */
#include "fs/daemon/state/bootstrap.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

#include "fs/backup/backup.h"
#include "fs/daemon/state/state_impl.h"
#include "fs/log/log.h"
#include "gossip/base/bytes.h"
#include "gossip/base/fd.h"

static int reopen_state_dir(const struct state *s, struct opening *o,
			    char *errmsg)
{
	o->dir = s->dir;
	o->errmsg = errmsg;
	o->fd = open(s->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return o->fd < 0 ? state_refuse_file(o, -errno, ".") : 0;
}

bool state_was_member(const struct state *s)
{
	struct state_peers peers = {0};

	state_read_member(s->dir, &peers);
	bool was_member = peers.n > 0 || s->rejoin.n > 0;

	state_peers_finish(&peers);
	return was_member;
}

int state_load_vote(const struct state *s, struct bootstrap_vote *out,
		    char *errmsg)
{
	struct opening o = {0};
	char bytes[FILE_MAX];
	struct scan scan;
	int rc = reopen_state_dir(s, &o, errmsg);

	*out = (struct bootstrap_vote){0};
	if (rc != 0)
		return rc;
	rc = state_load(&o, STATE_VOTE, bytes, &scan);
	fd_close(&o.fd);
	if (rc != 0)
		return rc == -ENOENT ? 0 : rc;
	scan_word(&scan, "candidate ");
	scan_id(&scan, &out->candidate);
	scan_word(&scan, "\nballot ");
	out->ballot = scan_hex(&scan, 16);
	scan_word(&scan, "\n");
	scan_check(&scan);
	return scan.bad ? state_refuse_damage(&o, STATE_VOTE, &scan) : 0;
}

int state_save_vote(const struct state *s, const struct bootstrap_vote *vote,
		    char *errmsg)
{
	struct opening o = {0};
	char bytes[FILE_MAX];
	char id[GOSSIP_ID_SIZE];
	int rc = reopen_state_dir(s, &o, errmsg);

	if (rc != 0)
		return rc;
	gossip_id_text(&vote->candidate, id);
	int len = snprintf(bytes, sizeof(bytes),
			   "candidate %s\nballot %016" PRIx64 "\n", id,
			   vote->ballot);

	len = scan_add_check(bytes, len);
	rc = state_replace_file(o.fd, STATE_VOTE, bytes, (size_t)len);
	fd_close(&o.fd);
	return rc != 0 ? state_refuse_file(&o, rc, STATE_VOTE) : 0;
}

int state_prepare_backup(const struct state *s, struct state_wish *wish,
			 char *errmsg)
{
	int rc = 0;

	if (wish->restore == NULL ||
	    (!wish->must_restore && state_was_member(s)))
		return 0;
	if (wish->backup == NULL)
		rc = backup_read(wish->restore, &wish->backup, errmsg);
	return rc != 0 ? rc
		       : backup_check(wish->backup, wish->settings, errmsg);
}

/* The second half of a restored cluster's id is the hash of the backup, so that
 * a joining node can tell whether its own backup was used. */
static struct gossip_id tag_with_backup(struct gossip_id cluster,
					const struct backup *b)
{
	size_t half = sizeof(cluster.b) / 2;
	struct bytes_out out = bytes_out_of(cluster.b + half, half);

	bytes_put_u64(&out, backup_hash(b));
	return cluster;
}

int state_create_cluster(struct state *s, const struct state_wish *wish,
			 char *errmsg)
{
	struct opening o = {.wish = wish, .fd = -1};
	int rc = reopen_state_dir(s, &o, errmsg);

	s->is_restored = wish->backup != NULL;
	if (rc == 0)
		rc = state_found(&o, s);
	if (rc == 0 && s->is_restored) {
		s->cluster = tag_with_backup(s->cluster, wish->backup);
		rc = state_write_identity(&o, s);
	}
	if (rc == 0 && s->is_restored) {
		if (!s->has_gossip) /* gossip/ has no data to keep */
			state_remove_tree(&o, "gossip");
		rc = state_restore(&o, s);
	}
	state_peers_finish(&s->rejoin);
	fd_close(&o.fd);
	return rc;
}

/* The backup is marked as restored on this node too, so that the node can later restart
 * with the same --restore option. */
int state_accept_cluster(const struct state *s, const struct state_wish *wish,
			 const struct gossip_id *cluster, char *errmsg)
{
	struct opening o = {.wish = wish, .fd = -1};
	struct bootstrap_vote vote;

	if (wish->restore == NULL)
		return 0;
	int rc = state_load_vote(s, &vote, errmsg);
	struct gossip_id tagged = tag_with_backup(*cluster, wish->backup);
	bool is_restored =
		vote.ballot != 0 && gossip_id_equal(&tagged, cluster);

	if (rc == 0)
		rc = reopen_state_dir(s, &o, errmsg);
	if (rc == 0 && !is_restored && wish->must_restore)
		rc = state_refuse(&o, -EEXIST,
				  "the backup was not restored, because a node "
				  "in --join belongs to a cluster; stop that "
				  "cluster, or join it without --restore");
	if (rc == 0 && !is_restored)
		log_warning(
			"the backup '%s' is not restored, because the cluster "
			"exists already; the option restore can be removed",
			wish->restore);
	if (rc == 0)
		rc = state_mark_restored(&o);
	fd_close(&o.fd);
	return rc;
}
