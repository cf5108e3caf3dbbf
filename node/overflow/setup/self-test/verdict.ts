// Stores the state of the self-test. The service writes it, and all users can read it.

import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import {
  integer,
  list,
  oneOf,
  openRecord,
  optional,
  shaped,
  text,
  type Shaped,
} from '../../../../protocol/base/shape.ts'
import { parseJson } from '../../../system/decoding.ts'
import { overflowPaths } from '../../settings.ts'
import { updateFile } from '../root-files.ts'

const line = text({ bytesMax: 8_192 })
const verdictShape = openRecord({
  state: oneOf('waiting', 'running', 'passed', 'failed'),
  slurmVersion: line,
  /** What the test waits for, or why it has failed. */
  detail: line,
  /** Findings that do not keep jobs at home. */
  notes: list(line, { max: 8 }),
  /** What must be removed if the service is killed during the test. */
  workspace: optional(openRecord({ uid: integer({ min: 1, max: 2 ** 32 }), directory: line })),
})

export type Verdict = Shaped<typeof verdictShape>
export type Workspace = NonNullable<Verdict['workspace']>

const file = join(overflowPaths.state, 'self-test.json')
const untested: Verdict = {
  state: 'waiting',
  slurmVersion: '',
  detail: 'the overflow service',
  notes: [],
}

/** A damaged file counts as a missing one, so the test is repeated. */
export function readVerdict(): Verdict {
  const stored = shaped(verdictShape, existsSync(file) && parseJson(readFileSync(file, 'utf8')))
  return stored.ok ? stored.value : untested
}

/** Returns whether it has changed. */
export function writeVerdict(verdict: Verdict): boolean {
  return updateFile(file, JSON.stringify(verdict))
}

/** Makes the service repeat the test without its pause. */
export function forgetVerdict(): void {
  rmSync(file, { force: true })
}

export function letsJobsLeave({ state }: Pick<Verdict, 'state'>): boolean {
  return state === 'passed'
}

export function verdictText({ state, slurmVersion, detail }: Verdict): string {
  return {
    waiting: `no job leaves before the self-test, which waits for ${detail}`,
    running: `no job leaves during the self-test, which waits for ${detail}`,
    failed: `no job leaves, because the self-test failed: ${detail}`,
    passed: `the self-test passed with Slurm ${slurmVersion}`,
  }[state]
}
