// Installs the software of a campus site: a module system with a few modules, and optionally the
// tool limits of RHEL 8.

import type { Account } from './machine.ts'

export type ModuleSystem = 'lmod' | 'environment-modules' | 'none'

/** Where install-modules unpacks the two module systems. */
export const modulePackages =
  process.env['GRIDNODE_TEST_MODULES_PREFIX'] ?? '/opt/gridnode-test/modules'
/** Where a site sees that directory, and the checkout. Only root can enter them. */
export const packagesMount = '/admin/packages'
export const checkoutMount = '/admin/checkout'

const seqtool = (version: string): string => `#!/bin/sh
case $1 in
  count) grep -c '^>' "$2" ;;
  revcomp) grep -v '^>' "$2" | rev | tr ACGT TGCA ;;
  --version) echo 'seqtool ${version}' ;;
  *) echo 'usage: seqtool count|revcomp FASTA' >&2; exit 2 ;;
esac
`

/** The programs that each module adds to PATH. */
const modules: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'seqtool/1.0': { seqtool: seqtool('1.0') },
  'seqtool/2.1': { seqtool: seqtool('2.1') },
  'python/3.11': { python: '#!/bin/sh\nexec /usr/bin/python3 "$@"\n' },
  'openmpi/4.1': {},
}

/** @param prefix the site's software directory, such as /apps */
export async function installModules(
  root: Account,
  system: ModuleSystem,
  prefix: string,
): Promise<void> {
  if (system === 'none') return
  for (const [name, programs] of Object.entries(modules)) {
    for (const [program, script] of Object.entries(programs)) {
      root.write(`${prefix}/${name}/bin/${program}`, script)
    }
    root.write(
      `${prefix}/modulefiles/${name}`,
      [
        '#%Module1.0',
        `prepend-path PATH ${prefix}/${name}/bin`,
        `setenv ${name.split('/')[0]!.toUpperCase()}_ROOT ${prefix}/${name}`,
        '',
      ].join('\n'),
    )
  }
  await root.run(
    system === 'lmod'
      ? `set -e
    cp -a ${packagesMount}/lmod/usr/share/lmod ${prefix}/
    rm ${prefix}/lmod/lmod/lib
    cp -a ${packagesMount}/lmod/usr/lib/lmod/*/lib ${prefix}/lmod/lmod/
    cp -a ${packagesMount}/lmod/etc/. /etc/
    grep -rlI /usr/share/lmod ${prefix}/lmod /etc/profile.d/lmod.sh |
      xargs sed -i 's|/usr/share/lmod|${prefix}/lmod|g'
    echo ${prefix}/modulefiles >/etc/lmod/modulespath`
      : `set -e
    cp -a ${packagesMount}/environment-modules/{etc,usr} /
    echo ${prefix}/modulefiles >/etc/environment-modules/modulespath`,
  )
}

/** Replaces the programs in /usr/bin, so that no PATH and no absolute path bypasses the limits. */
export async function limitToRhel8(root: Account): Promise<void> {
  await root.run(`set -e
    mkdir /usr/libexec/real
    for tool in env bwrap; do
      cp /usr/bin/$tool /usr/libexec/real/
      cc -D\${tool^^} -DREAL='"/usr/libexec/real/'$tool'"' -o /usr/bin/$tool.new \\
        ${checkoutMount}/test/campus/rhel8-tool.c
      mv /usr/bin/$tool.new /usr/bin/$tool
    done
    rm -f /usr/bin/basenc`)
}
