// Builds the DEB with dpkg-deb.

import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { architectures } from '../../../node/system/c-programs.ts'
import { installedMode } from '../archive.ts'
import { runTool } from '../run-tool.ts'
import { maintainerScript, summary, writeFiles, type PackagePlan } from './contents.ts'

/** The steps of scripts.sh, by script and by the action that dpkg passes to it. */
const scripts = {
  preinst: { install: 'before_install', upgrade: 'before_upgrade' },
  postinst: { 'configure | abort-upgrade': 'retain_modules; after_install' },
  prerm: { remove: 'before_removal' },
  postrm: {
    remove: 'after_removal',
    'abort-install': 'restore_archive; retain_modules; resume_service',
  },
}

/** Returns the path of the package. */
export function writeDeb(plan: PackagePlan): string {
  const { tree } = plan
  const version = `${plan.version}-${plan.release}`
  const architecture = architectures[plan.machine].debian
  // Debian's zsh does not search site-functions in /usr/share.
  const zsh = join(tree, 'usr/share/zsh')
  renameSync(join(zsh, 'site-functions'), join(zsh, 'vendor-completions'))
  const files = runTool('find', ['opt', 'usr', '-type', 'f'], tree).trimEnd().split('\n')
  // dpkg requires a maintainer. Debian's tools take it from these variables.
  const { DEBFULLNAME: name = 'gridnode', DEBEMAIL: email } = process.env
  writeFiles(join(tree, 'DEBIAN'), {
    md5sums: runTool('md5sum', files, tree),
    control: `Package: gridnode
Version: ${version}
Architecture: ${architecture}
Maintainer: ${email ? `${name} <${email}>` : name}
Installed-Size: ${Number.parseInt(runTool('du', ['-sk', '--apparent-size', tree]))}
Pre-Depends: passwd
Depends: libc6 (>= 2.28), libstdc++6 (>= 6), libgcc-s1 | libgcc1, libatomic1
Recommends: bubblewrap, iproute2, procps, slirp4netns, sudo
Suggests: gcc | c-compiler, libc6-dev, squashfs-tools, umoci
Section: admin
Priority: optional
Description: ${[summary, ...plan.description].join('\n ')}
`,
  })
  for (const [script, actions] of Object.entries(scripts)) {
    const cases = Object.entries(actions).map(([action, steps]) => `  ${action}) ${steps} ;;\n`)
    const text = maintainerScript(`case $1 in\n${cases.join('')}esac`)
    writeFiles(join(tree, 'DEBIAN'), { [script]: `#!/bin/sh\n${text}` })
  }
  runTool('chmod', ['-R', installedMode, tree])
  const path = join(plan.directory, `gridnode_${version}_${architecture}.deb`)
  // Ubuntu's default is zstd, which Debian 11 cannot read.
  const compression = plan.isCompressed ? '-Zxz' : '-Znone'
  runTool('dpkg-deb', ['--root-owner-group', compression, '--build', tree, path])
  return path
}
