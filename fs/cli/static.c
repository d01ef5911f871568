/* SPDX-License-Identifier: MIT */
/* Only `make static` links this file. The modules that /etc/nsswitch.conf names
 * belong to the machine's C library. A static program contains another one, and
 * crashes if it loads them. So it looks names up by itself: hosts in /etc/hosts
 * and at the name servers, users in /etc/passwd, groups in /etc/group. */
#include <nss.h>

__attribute__((constructor)) static void load_no_modules(void)
{
	__nss_configure_lookup("hosts", "files dns");
	__nss_configure_lookup("passwd", "files");
	__nss_configure_lookup("services", "files");
	__nss_configure_lookup("group", "files");
}
