// [MISS-1] Provides the programs that record a task's lookups on the compute node, and tests them.

import { mkdir, mkdtempDisposable, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { reservedName } from '../../../protocol/rules/jobs/manifest.ts'
import { run } from '../../scheduler/processes/exec.ts'
import { copyLinkedFunction } from '../../scheduler/processes/input-check.ts'
import { programBytes, type Provided } from '../../system/c-programs.ts'
import { readProgram } from '../../system/program-file.ts'

/** record.sh skips the last word. A staged task has its own copy of that script. */
export const recorderPrefix = ['/bin/sh', `${reservedName}/record`, '--task', '/bin/sh']
export const recorderScript = `#!/bin/sh\n${copyLinkedFunction}\n${readProgram('./record.sh', import.meta.url)}\n`
/** Shell code that exits with 1 if the recorder runs, but cannot trace. */
export const recorderTest = `${reservedName}/recorder --task /bin/sh -c '[ -s ${reservedName}/lookups-intact ]'`

const testMsMax = 60_000
let loaded: Provided<Buffer> | undefined

const recorderBinary = (): Provided<Buffer> => (loaded ??= programBytes('recorder'))

/** Returns why this installation has no recorder, and where to get it. */
export function missingRecorder(): string | undefined {
  const binary = recorderBinary()
  return binary.ok ? undefined : `${binary.refusal.detail}. Then restart the daemon`
}

/** Returns the files for `.gridnode`, by name. The steps of a task use `record` if it exists. */
export function recorderFiles(): Map<string, string | Buffer> {
  const binary = recorderBinary()
  const files = new Map<string, string | Buffer>([['record', recorderScript]])
  return binary.ok ? files.set('recorder', binary.value) : files
}

/** Writes these files to a directory of the daemon's account. */
export async function installRecorder(directory: string): Promise<void> {
  await mkdir(join(directory, reservedName), { recursive: true })
  for (const [name, content] of recorderFiles())
    await writeFile(join(directory, reservedName, name), content, { mode: 0o700 })
}

/**
 * Returns why the site cannot record. Only a test job shows whether other machines can trace.
 *
 * @param isLocal whether tasks run on this machine, as descendants of the daemon
 */
export async function recorderError(isLocal: boolean): Promise<string | undefined> {
  // A reload must find a compiler that has been installed since.
  if (!loaded?.ok) loaded = undefined
  const missing = missingRecorder()
  if (missing !== undefined) return missing
  // The nodes of a cluster usually have the policy of this machine.
  const scope = await readFile('/proc/sys/kernel/yama/ptrace_scope', 'utf8').catch(() => '0')
  if (Number(scope) > 1) return `kernel.yama.ptrace_scope is ${Number(scope)}`
  // A temporary directory that is full or forbids programs proves nothing.
  const code = isLocal && (await runTest().catch(() => undefined))
  return code === 1 ? 'ptrace or seccomp is not permitted' : undefined
}

async function runTest(): Promise<number | null> {
  await using scratch = await mkdtempDisposable(join(tmpdir(), 'gridnode-recorder-'))
  await installRecorder(scratch.path)
  const command = ['/bin/sh', '-c', `cd "$0" && ${recorderTest}`, scratch.path]
  return (await run(command, { timeoutMs: testMsMax })).code
}
