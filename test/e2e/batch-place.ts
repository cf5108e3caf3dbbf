// Provides a directory in which a user or a workflow manager runs the batch commands of one flavor.
// Its PATH contains only those commands.

import { spawn, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { directoryFor } from './remote/switch.ts'
import { program } from './site.ts'

export interface Place {
  readonly directory: string
  readonly env: Readonly<Record<string, string>>
}

export interface Ran {
  readonly code: number | null
  readonly out: string
  readonly err: string
}

/**
 * Creates the directory `name` in `folder`, for a user of the site whose data directory is `node`.
 */
export function place(
  folder: string,
  name: string,
  {
    node,
    flavour,
  }: {
    readonly node: string
    readonly flavour: string
  },
): Place {
  const bin = join(folder, `${flavour}-bin`)
  if (!existsSync(bin)) {
    const words = ['compat', '--dir', siteFor(folder, node), '--flavour', flavour, bin]
    run({ directory: folder, env: environment(folder, '') }, [program, ...words])
  }
  const directory = join(folder, name)
  mkdirSync(directory, { recursive: true })
  return { directory, env: environment(folder, bin) }
}

/** Returns the value of --dir with which the user of a place reaches the site in `node`. */
export function siteFor(folder: string, node: string): string {
  return directoryFor(node, { user: 'tester', folder })
}

function environment(folder: string, bin: string): Record<string, string> {
  return {
    PATH: `${bin}:/usr/local/bin:/usr/bin:/bin`,
    HOME: join(folder, 'home'),
    GRIDNODE_USER: 'tester',
    GRIDNODE_BATCH_OPTIONS: '--memory=256MiB --walltime=5m --budget=1000',
    LC_ALL: 'C.UTF-8',
    // Other test processes would use up this account's command servers.
    XDG_RUNTIME_DIR: tmpdir(),
  }
}

export function run(place: Place, words: readonly string[], input = ''): string {
  const ran = attempt(place, words, input)
  if (ran.code === 0) return ran.out
  throw new Error(`${words.join(' ')} ended with ${ran.code}: ${ran.err}${ran.out}`)
}

export function attempt({ directory, env }: Place, words: readonly string[], input = ''): Ran {
  const [command = '', ...args] = words
  const ran = spawnSync(command, args, {
    cwd: directory,
    env,
    input,
    encoding: 'utf8',
    timeout: 540_000,
  })
  return { code: ran.status, out: ran.stdout, err: ran.stderr }
}

/** Runs a long command asynchronously, so that the daemon continues meanwhile. */
export async function follow({ directory, env }: Place, words: readonly string[]): Promise<Ran> {
  const [command = '', ...args] = words
  const child = spawn(command, args, { cwd: directory, env, stdio: ['ignore', 'pipe', 'pipe'] })
  let [out, err] = ['', '']
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text))
  child.stderr.setEncoding('utf8').on('data', (text: string) => (err += text))
  const code = await new Promise<number | null>((resolve) => child.once('exit', resolve))
  return { code, out, err }
}
