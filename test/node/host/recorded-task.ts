// Runs a script under the recorder, and reads its record as the host does.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { text } from 'node:stream/consumers'
import { readRecord, recordBytes } from '../../../node/host/lookups/read-record.ts'
import { installRecorder, recorderPrefix } from '../../../node/host/lookups/recorder.ts'
import type { Workspace } from '../../../node/staging/workspace.ts'
import { parseLookups } from '../../../protocol/rules/jobs/data/lookups.ts'
import { assert, type Context } from '../../harness.ts'

const workspace: Pick<Workspace, 'peek'> = {
  async peek(directory, name, { offset, bytesMax }) {
    const path = `${directory}/.gridnode/${name}`
    const all = existsSync(path) ? readFileSync(path) : Buffer.alloc(0)
    const bytes = all.subarray(offset, offset + bytesMax)
    return { bytes, offset: offset + bytes.length, sizeBytes: all.length }
  },
}

interface Setup {
  /** The options that the host gives the recorder. */
  readonly options?: string
  readonly env?: Record<string, string>
  /** `$PWD` in a content stands for the task's directory. */
  readonly files?: Record<string, string>
  /** A command that precedes the recorder. It starts in the task's directory. */
  readonly within?: readonly string[]
}

export const named = (names: string) =>
  Object.fromEntries(names.split(' ').map((name) => [name, '0\n']))

export const compiled = (body: string, headers: string) =>
  `#define _GNU_SOURCE\n${headers.replaceAll(/\S+ ?/g, (name) => `#include <${name.trim()}.h>\n`)}int main() { ${body} }`

/** Returns a prefix that changes the mounts of the task first. */
export function withMounts(ctx: Context, commands: string): string[] {
  if (spawnSync('unshare', ['-rm', 'true']).status !== 0) ctx.skip('needs user namespaces')
  return ['unshare', '-rm', 'sh', '-ec', `${commands}; exec "$@"`, 'sh']
}

export async function start(
  ctx: Context,
  script: string,
  { options = '1', env, files, within = [] }: Setup = {},
) {
  if (script.includes('python3') && !existsSync('/usr/bin/python3')) ctx.skip('needs Python')
  const top = realpathSync(ctx.tmp())
  const cwd = `${top}/job`
  await installRecorder(cwd)
  for (const [name, content] of Object.entries(files ?? {})) {
    mkdirSync(dirname(`${cwd}/${name}`), { recursive: true })
    writeFileSync(`${cwd}/${name}`, content.replaceAll('$PWD', cwd), { mode: 0o755 })
  }
  const [program, ...args] = [...within, ...recorderPrefix]
  const child = spawn(program!, [...args, '/bin/bash', '--norc', '-c', script], {
    cwd,
    env: { PATH: '/usr/bin:/bin', GRIDNODE_RECORD_LOOKUPS: options, ...env },
    detached: true,
  })
  const entries = async (earlier?: string[]) =>
    parseLookups(recordBytes(await readRecord(workspace, cwd, earlier)).toString('latin1'))
  return {
    child,
    cwd,
    entries,
    out: text(child.stdout),
    err: text(child.stderr),
    code: once(child, 'exit').then(([code, signal]) => (code ?? signal) as number | string),
    /** The lines about the test's own files. */
    lines: async (kinds = /^(?!moved)/) =>
      (await entries())
        .filter(({ kind, path }) => (path === '/' ? kind !== 'full' : path.startsWith(top)))
        .filter(({ kind }) => kinds.test(kind))
        .map(({ kind, path }) => `${kind} ${path.replace(top, '')}`),
  }
}

export async function run(ctx: Context, script: string, setup?: Setup) {
  const started = await start(ctx, script, setup)
  assert.equal(await started.code, 0, await started.err)
  return started
}
