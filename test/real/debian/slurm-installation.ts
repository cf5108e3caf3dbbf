// Selects the Slurm that the tests run: the one in GRIDNODE_TEST_SLURM_PREFIX, otherwise Debian 13's
// if install-slurm has unpacked it, otherwise the machine's own.

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'

const unpacked = '/opt/gridnode-test/slurm-trixie'
const selected =
  process.env['GRIDNODE_TEST_SLURM_PREFIX'] ??
  (existsSync(join(unpacked, 'complete')) ? unpacked : '/usr')

/** The prefix, as of `make install`. Undefined for the machine's own Slurm. */
export const slurmPrefix = selected === '/usr' ? undefined : selected

/** The directory of the commands. */
export const slurmBin = join(selected, 'bin')

/** Debian and others install daemons in directories that are not in every user's PATH. */
export const slurmPath = (
  slurmPrefix === undefined
    ? [process.env['PATH'] ?? '']
    : [slurmBin, join(slurmPrefix, 'sbin'), process.env['PATH'] ?? '']
)
  .concat('/usr/sbin', '/usr/local/sbin', '/sbin')
  .join(':')

/** The year of the release, such as 24 for Slurm 24.11. */
export function slurmMajorVersion(): number {
  const printed = execFileSync('slurmd', ['-V'], { env: { PATH: slurmPath }, encoding: 'utf8' })
  return Number(/ (\d+)\./.exec(printed)?.[1])
}

/** The line of slurm.conf and slurmdbd.conf that locates the plugins, if one is needed. */
export function pluginDirectory(): string[] {
  if (slurmPrefix !== undefined) return [`PluginDir=${join(slurmPrefix, 'lib/slurm')}`]
  const known = ['x86_64', 'aarch64'].flatMap((machine) =>
    ['slurm-wlm', 'slurm'].map((name) => `/usr/lib/${machine}-linux-gnu/${name}`),
  )
  const found = known.find((directory) => existsSync(join(directory, 'select_cons_tres.so')))
  return found ? [`PluginDir=${found}`] : []
}
