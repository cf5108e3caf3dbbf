// Builds the RPM with rpmbuild. Whatever the builder's version, the package uses only features of
// rpm 4.14, which RHEL 8 has.

import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { installedMode } from '../archive.ts'
import { runTool } from '../run-tool.ts'
import { maintainerScript, summary, writeFiles, type PackagePlan } from './contents.ts'

/** The steps of scripts.sh. `$1` is the number of versions that remain installed. */
const scriptlets = {
  pre: 'if [ "$1" = 1 ]; then before_install; else before_upgrade; fi',
  post: 'after_install',
  preun: '[ "$1" != 0 ] || before_removal',
  postun: '[ "$1" != 0 ] || after_removal',
  // rpm deletes the files of the previous version after %post.
  posttrans: 'retain_modules',
}

/** Returns the path of the package. */
export function writeRpm(plan: PackagePlan): string {
  const top = `${plan.tree}-build`
  const architecture = plan.machine
  const name = `gridnode-${plan.version}-${plan.release}.${architecture}.rpm`
  const macros = {
    _topdir: top,
    _tmppath: top,
    _rpmdir: top,
    _rpmfilename: name,
    _buildhost: 'localhost',
    _rpmformat: '4',
    _binary_payload: plan.isCompressed ? 'w2.xzdio' : 'w0.gzdio',
    // SHA-256; a system in FIPS mode rejects MD5.
    _binary_filedigest_algorithm: '8',
    // The links would conflict with every other package that bundles this build of Node.
    _build_id_links: 'none',
    // These would strip the binaries and rewrite the first lines of scripts.
    __spec_install_post: '%{nil}',
    debug_package: '%{nil}',
  }
  runTool('chmod', ['-R', installedMode, plan.tree])
  writeFiles(top, { 'gridnode.spec': spec(plan) })
  runTool('rpmbuild', [
    '-bb',
    `--target=${architecture}-linux`,
    ...Object.entries(macros).flatMap(([macro, value]) => ['--define', `${macro} ${value}`]),
    join(top, 'gridnode.spec'),
  ])
  copyFileSync(join(top, name), join(plan.directory, name))
  return join(plan.directory, name)
}

/**
 * Automatic dependencies would include musl and glibc 2.33, for add-ons that are optional, and
 * would offer the bundled libraries to other packages.
 */
function spec(plan: PackagePlan): string {
  const sections = Object.entries(scriptlets).map(
    ([name, call]) => `%${name}\n${maintainerScript(call).replaceAll('%', '%%')}`,
  )
  return `Name: gridnode
Version: ${plan.version}
Release: ${plan.release}
Summary: ${summary}
License: ${plan.license}
AutoReqProv: no
Requires: libc.so.6(GLIBC_2.28)(64bit), libstdc++.so.6(GLIBCXX_3.4.21)(64bit), libgcc_s.so.1()(64bit)
Requires: libatomic.so.1()(64bit)
Requires: bash, coreutils, findutils, gawk, grep, sed, tar, util-linux
Requires(pre): coreutils, /usr/bin/getent, /usr/sbin/groupadd, /usr/sbin/useradd
Recommends: bubblewrap, iproute, procps-ng, slirp4netns, sudo
Suggests: gcc, squashfs-tools

%description
${plan.description.join('\n')}

%install
mkdir -p '%{buildroot}'
cp -a '${plan.tree}/.' '%{buildroot}'

${sections.join('\n')}
%files
%defattr(-,root,root,-)
/etc/gridnode
/opt/gridnode
/usr/bin/gridnode
/usr/lib/systemd/system/gridnode.service
/usr/lib/systemd/system/gridnode-agents.service
/usr/share/bash-completion
/usr/share/fish
/usr/share/zsh
%doc /usr/share/doc/gridnode
%doc /usr/share/man/man*/*
`
}
