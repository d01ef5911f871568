/* SPDX-License-Identifier: MIT */
/* Which items a worker runs only if it trusts their submitter (ringfs-security.7).
 * Thread: any. */
#ifndef FS_TEXT_ITEM_RISK_H
#define FS_TEXT_ITEM_RISK_H

/* Return whether name has the form that item_name() derives from an item. A top-level
 * worker ignores the item of any other key, and uses the name. */
bool item_risk_has_digest(const char *name);

/* Return a sentence that explains the risk of running item for the key name, or NULL. */
const char *item_risk(const char *name, const char *item, bool is_top_level);

#endif
