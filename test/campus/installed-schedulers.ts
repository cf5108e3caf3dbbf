// Lets a site run OpenPBS or volclava on its head node. Debian has neither, so a variable names an
// existing installation.

import { execFileSync } from 'node:child_process'
import type { Account } from './machine.ts'

export const installedNames = ['openpbs', 'volclava'] as const
export type InstalledName = (typeof installedNames)[number]

/** `needs` has the files of the real machine that it uses, apart from libraries. */
export const installedSchedulers = {
  openpbs: {
    kind: 'pbs',
    variable: 'GRIDNODE_TEST_OPENPBS_PREFIX',
    needs: '/usr/{lib,share}/postgresql /usr/bin/pg_config',
  },
  volclava: { kind: 'lsf', variable: 'GRIDNODE_TEST_VOLCLAVA_PREFIX', needs: '' },
} as const

export function installedPrefix(name: InstalledName): string {
  const { variable } = installedSchedulers[name]
  const prefix = process.env[variable]
  if (!prefix) throw new Error(`set ${variable} to an installation of ${name}`)
  return prefix
}

/** Adds what a small system lacks, which must be the same Debian as the real machine. */
export async function prepareInstalled(root: Account, name: InstalledName): Promise<void> {
  const { needs } = installedSchedulers[name]
  const copy = String.raw`set -e
    libraries=$(find "$0" ${needs} -type f -path '*bin/*' -exec ldd {} + 2>/dev/null |
      sed -n 's|.* => \(/usr\)\?\(/lib/[^ ]*\) .*|/usr\2|p' | sort -u)
    tar -ch --exclude={bitcode,man} $libraries ${needs} | tar -x --skip-old-files -C "$1"`
  execFileSync('bash', ['-c', copy, installedPrefix(name), root.path('/')], { stdio: 'pipe' })
  // Both schedulers reject a host name with a loopback address.
  await root.run(`set -e
    sed -i "s/.* $(hostname)$/$(hostname -I | cut -d ' ' -f 1) $(hostname)/" /etc/hosts`)
  if (name === 'openpbs') {
    await root.run(`set -e
      id postgres || useradd -r -m -d /var/lib/postgresql -s /bin/bash postgres
      ln -s /usr/lib/postgresql/*/bin/psql /usr/local/bin/`)
  }
}
