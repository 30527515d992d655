# packaging/pack runs this in the repository's root, and defines the xenon_* macros. The files are already staged.
#
# The scriptlets include the Debian maintainer scripts, so both packages treat a running cluster in the same way. Do not use the
# systemd macros instead: they restart the unit on an upgrade, which moves the primary.

# The files must stay identical to those of the Debian package.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _binary_payload w2.xzdio
%global _buildhost localhost
# rpm would add this glibc dependency even for static programs.
%global __requires_exclude ^rtld

Name: xenon
Version: %{xenon_version}
Release: 1
Summary: %{xenon_summary}
License: %{xenon_license}
Requires: bash
Requires(pre): /usr/bin/getent /usr/sbin/groupadd /usr/sbin/useradd
Requires(post): coreutils
Recommends: iproute

%description
%{xenon_description}

%install
mkdir -p '%{buildroot}'
cp -a '%{xenon_usr}' '%{buildroot}/usr'

%pre
# postinst would create the user with Debian's adduser.
getent group mysql >/dev/null || groupadd --system mysql
getent passwd mysql >/dev/null ||
    useradd --system --gid mysql --home-dir /var/lib/mysql --no-create-home --shell /bin/false --comment 'MySQL Server' mysql

%post
# rpm passes the number of versions that are installed after this step.
if [ "$1" -gt 1 ]; then set -- configure previous; else set -- configure; fi
%include packaging/debian/postinst

%preun
# On an upgrade, rpm runs the old package's removal scriptlets after the new package's installation. They must not stop the agent.
if [ "$1" -eq 0 ]; then set -- remove; else set -- upgrade; fi
%include packaging/debian/prerm

%postun
# rpm has no purge, so /etc/xenon and /var/lib/xenon always stay.
if [ "$1" -eq 0 ]; then set -- remove; else set -- upgrade; fi
%include packaging/debian/postrm

%files
%defattr(-,root,root,-)
/usr/bin/*
/usr/lib/systemd/system/*
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/vendor-completions
/usr/share/man/man*/*
/usr/share/xenon
%dir /usr/share/doc/xenon
%doc /usr/share/doc/xenon/*/
%doc /usr/share/doc/xenon/*.md
%license /usr/share/doc/xenon/*LICENSE*
%license /usr/share/doc/xenon/copyright
