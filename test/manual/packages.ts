// Builds uncompressed packages, and prepares a test machine for their installation. Tests install
// them only in a machine of the campus or a virtual machine.

import { copyFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { stageProgram } from '../../cli/build/archive.ts'
import { missingTools, writePackages, type Format } from '../../cli/build/packages.ts'
import type { Account } from '../campus/machine.ts'
import { read, root as checkout } from '../docs/pages.ts'
import type { Context } from '../harness.ts'

/** Returns the path of each package. The build takes seconds, so a test file calls this once. */
export async function buildPackages<F extends Format>(
  ctx: Context,
  formats: readonly F[],
  directory = ctx.tmp(),
): Promise<Record<F, string>> {
  const missing = missingTools(formats)
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}`)
  const program = await stageProgram(checkout, ctx.tmp())
  return writePackages(program, { directory, formats, isCompressed: false })
}

/**
 * Builds two releases of the DEB, and the other formats with the first. The machine must see the
 * directory as /admin/shared.
 */
export async function buildReleases(
  ctx: Context,
  directory: string,
  others: readonly Format[] = [],
): Promise<void> {
  if (missingTools(['deb']).length > 0) ctx.skip('needs dpkg-deb')
  const program = await stageProgram(checkout, ctx.tmp())
  for (const release of [1, 2]) {
    const formats = ['deb' as const, ...(release === 1 ? others : [])]
    writePackages(program, {
      directory: join(directory, `release-${release}`),
      formats,
      release,
      isCompressed: false,
    })
  }
}

/** Returns the command that puts a release of `buildReleases` in the current directory. */
export function download(release: 1 | 2): string {
  return `rm -f gridnode_*.deb && ln -sf /admin/shared/release-${release}/gridnode* .`
}

/** Removes the real machine's repositories, its ban on starting services, and slow triggers. */
export const isolatePackageManager = `rm -rf /etc/apt/sources.list* /etc/apt/apt.conf.d/* \\
  /usr/sbin/policy-rc.d /etc/dpkg/dpkg.cfg.d/* /var/lib/man-db/auto-update
: >/etc/apt/sources.list
echo 'Dpkg::Use-Pty false;' >/etc/apt/apt.conf.d/test
echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/test`

/** Gives a campus machine test/manual/systemctl, and copies the files to root's home directory. */
export async function preparePackageHost(root: Account, files: readonly string[]): Promise<void> {
  await root.run(`${isolatePackageManager}; mkdir -p /run/systemd/system; rm -f /usr/bin/systemctl`)
  root.write('/usr/bin/systemctl', read('test/manual/systemctl'))
  for (const file of files) copyFileSync(file, root.path(basename(file)))
}
