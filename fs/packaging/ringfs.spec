# A distribution builds this with its own libraries, except for raft: the program always
# contains the release in Source0, which is the archive of `make dist`.
#
# `make rpm` builds one package for all distributions. It defines `bundled`: then the
# program contains all libraries but the C library, of which 2.34 is enough. That one is
# the machine's own, because only it can look up hosts and groups in all places that
# /etc/nsswitch.conf names.
Name:           ringfs
Version:        2.2.0
Release:        1%{?dist}
Summary:        Who does what in a cluster, as files
License:        MIT AND LGPL-3.0-only WITH LGPL-3.0-linking-exception%{?bundled: AND LGPL-2.1-only AND BSD-1-Clause AND BSD-2-Clause AND BSD-3-Clause AND ISC AND blessing AND LGPL-2.1-or-later AND (LGPL-3.0-or-later OR GPL-2.0-or-later) AND OLDAP-2.8 AND Zlib}
Source0:        %{name}-%{version}.tar.gz

BuildRequires:  gcc >= 16
BuildRequires:  libcsv-devel
BuildRequires:  libunistring-devel
BuildRequires:  lowdown
BuildRequires:  make
BuildRequires:  pkgconfig
BuildRequires:  systemd-rpm-macros
BuildRequires:  uthash-devel
BuildRequires:  pkgconfig(fuse3)
BuildRequires:  pkgconfig(jansson)
BuildRequires:  pkgconfig(libsodium)
BuildRequires:  pkgconfig(libuv)
BuildRequires:  pkgconfig(libxxhash)
BuildRequires:  pkgconfig(lmdb)
BuildRequires:  pkgconfig(sqlite3)
Requires:       fuse3
Requires(pre):  /usr/sbin/useradd
Recommends:     attr
Recommends:     inotify-tools
Suggests:       openssh-clients
Suggests:       liblmdb.so.0()(64bit)
Provides:       bundled(raft) = 0.22.1
%{?bundled:Provides: %{bundled}}

%description
Every machine mounts the same ring, and a piece of work is a file in it: one
machine gets it by touch, notes how far it is, and finishes it by rm. What a
machine was doing when it died turns up on the others, notes included.

There are elections, values that all machines know, events and requests, too,
and a command that runs others once in the cluster, on one machine at a time,
or for each piece of work.

%prep
%autosetup

%build
%make_build CFLAGS="%{optflags}" LDFLAGS="%{?build_ldflags}" \
	%{?bundled:LIBS="build/raft/libraft.a $(printf -- '-l:lib%%s.a ' fuse3 uv_a xxhash sodium sqlite3 jansson csv unistring) -lm"}
cp build/raft/LICENSE LICENSE.libraft
# `ringfs up` sends this one to other machines.
%{?bundled:%make_build CFLAGS="%{optflags}" build/ringfs-static}

%install
%make_install prefix=%{_prefix} sbindir=%{_sbindir} unitdir=%{_unitdir} \
	sleepdir=%{_unitdir}-sleep EXAMPLES=
rm -rf %{buildroot}%{_prefix}/share/doc/ringfs/licenses
ln -sf ../bin/ringfs %{buildroot}%{_sbindir}/mount.ringfs
install -d %{buildroot}%{_sharedstatedir}/ringfs
install -D -p -m 644 fs/packaging/debian/updatedb.conf \
	%{buildroot}%{_unitdir}/plocate-updatedb.service.d/ringfs.conf
install -D -p -m 644 fs/packaging/needrestart.conf \
	%{buildroot}%{_sysconfdir}/needrestart/conf.d/ringfs.conf
install -D -p -t %{buildroot}%{_prefix}/lib/ringfs fs/packaging/reload
%{?bundled:install -D -s -t %{buildroot}%{_prefix}/lib/ringfs build/ringfs-static}

%check
build/ringfs version | grep -Fx 'ringfs %{version}'

# A machine that is to join a ring must not begin one of its own before it is told
# so. A running daemon is upgraded in place. So nothing is started here, or restarted.
%pre
getent group ringfs >/dev/null || groupadd --system ringfs
getent passwd ringfs >/dev/null ||
	useradd --system --gid ringfs --home-dir / --shell /usr/sbin/nologin ringfs
%if 0%{?suse_version}
%systemd_pre ringfs.service
%endif

%post
%systemd_post ringfs.service

%preun
%systemd_preun ringfs.service ringfs-queue@.service ringfs-work@.service ringfs-lead@.service ringfs-serve@.service ringfs-holder.socket
# A persistent mount has outlived its daemon. systemd unmounts it, because rpm may run
# this script in a mount namespace of its own.
[ "$1" != 0 ] || [ -e /srv/ring/status/state ] || ! grep -q ' /srv/ring fuse.ringfs ' /proc/mounts ||
	systemd-run -q --wait --collect fusermount3 -uz /srv/ring 2>/dev/null || :

%postun
%systemd_postun ringfs.service

%posttrans
%{_prefix}/lib/ringfs/reload %{_bindir}/ringfs /usr/sbin/policy-rc.d

%files
%license LICENSE LICENSE.libraft %{?bundled:build/licenses}
%doc CHANGES.md README.md man/examples
%config(noreplace) %{_sysconfdir}/ringfs.conf
%dir %{_sysconfdir}/needrestart
%dir %{_sysconfdir}/needrestart/conf.d
%config(noreplace) %{_sysconfdir}/needrestart/conf.d/ringfs.conf
%{_bindir}/ringfs
%{_sbindir}/mount.ringfs
%{_datadir}/bash-completion/completions/ringfs
%{_mandir}/man*/*ringfs*
%{_unitdir}/ringfs*.service
%{_unitdir}/ringfs-holder.socket
%{_unitdir}-sleep/ringfs
%{_prefix}/lib/ringfs/
%{_unitdir}/plocate-updatedb.service.d/
%dir %attr(700, root, root) %{_sharedstatedir}/ringfs

%changelog
* Sun Jan 10 2027 The ringfs authors <maintainers@ringfs.example> - 2.2.0-1
- See CHANGES.md.

* Sat Jan 09 2027 The ringfs authors <maintainers@ringfs.example> - 2.1.0-1
- See CHANGES.md.

* Fri Jan 08 2027 The ringfs authors <maintainers@ringfs.example> - 2.0.0-1
- See CHANGES.md.

* Mon Jan 04 2027 The ringfs authors <maintainers@ringfs.example> - 1.11.0-1
- See CHANGES.md.

* Sun Jan 03 2027 The ringfs authors <maintainers@ringfs.example> - 1.10.0-1
- See CHANGES.md.

* Sat Jan 02 2027 The ringfs authors <maintainers@ringfs.example> - 1.9.0-1
- See CHANGES.md.

* Fri Jan 01 2027 The ringfs authors <maintainers@ringfs.example> - 1.8.0-1
- See CHANGES.md.

* Fri Jan 01 2027 The ringfs authors <maintainers@ringfs.example> - 1.7.0-1
- See CHANGES.md.

* Thu Dec 31 2026 The ringfs authors <maintainers@ringfs.example> - 1.6.0-1
- See CHANGES.md.

* Wed Dec 30 2026 The ringfs authors <maintainers@ringfs.example> - 1.5.0-1
- See CHANGES.md.

* Tue Dec 29 2026 The ringfs authors <maintainers@ringfs.example> - 1.4.0-1
- See CHANGES.md.

* Tue Dec 29 2026 The ringfs authors <maintainers@ringfs.example> - 1.3.0-1
- See CHANGES.md.

* Sat Dec 26 2026 The ringfs authors <maintainers@ringfs.example> - 1.2.0-1
- See CHANGES.md.

* Sat Dec 26 2026 The ringfs authors <maintainers@ringfs.example> - 1.1.0-1
- See CHANGES.md.

* Wed Dec 23 2026 The ringfs authors <maintainers@ringfs.example> - 1.0.0-1
- First release; see CHANGES.md.
