// Runs the migration of overflow's state with the files and the Slurm of the proxy machine.

import { convertRecords, convertSettings } from '../migrations/overflow-state.ts'
import { recordsFile } from './service/state.ts'
import { overflowPaths, type OverflowSettings } from './settings.ts'
import { outputOf } from './setup/slurm-programs.ts'

type Paths = Readonly<Record<'settings' | 'state', string>>
type Slurm = Pick<OverflowSettings, 'partition' | 'searchPath' | 'slurmConf'> & {
  readonly signal: AbortSignal
}

/** Must run as root. */
export function migrateOverflowSettings({ settings, state }: Paths = overflowPaths): void {
  convertSettings({ file: settings, state })
}

/** Requires the service's lock. @throws Failure `later_format` */
export function migrateOverflowRecords(
  slurm: Slurm,
  log: (line: string) => void,
  paths: Paths = overflowPaths,
): Promise<void> {
  const stored = { file: recordsFile(paths), state: paths.state }
  return convertRecords(stored, { ...slurm, run: (...argv) => outputOf(slurm, ...argv) }, log)
}
