// Builds the Go verifier (test/verifiers/go) offline from Debian's packages, once for each version
// of its sources, and caches it in `.cache`. It does not rely on gridnode's code, so its verdict on
// a ledger is independent.

import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { delimiter, join } from 'node:path'

export interface Ran {
  readonly code: number
  /** Standard output and error, line by line. */
  readonly lines: readonly string[]
}

const sources = join(import.meta.dirname, 'go')
const cache = join(import.meta.dirname, '../../.cache/go-verifier')
/** The directory in which Debian's golang-…-dev packages install their sources. */
const gopath = '/usr/share/gocode'
const timeoutMs = 300_000

/** Returns the missing prerequisites, or an empty list if the verifier can be built. */
export function goMissing(): string[] {
  const directories = (process.env['PATH'] ?? '').split(delimiter)
  const hasGo = directories.some((directory) => existsSync(join(directory, 'go')))
  const hasMod = existsSync(join(gopath, 'src/golang.org/x/mod/sumdb/tlog'))
  return [...(hasGo ? [] : ['golang-go']), ...(hasMod ? [] : ['golang-golang-x-mod-dev'])]
}

/**
 * Returns the path of the program, which takes seconds if the sources have changed. Throws Go's
 * error output on failure.
 */
export async function buildGoVerifier(): Promise<string> {
  const names = readdirSync(sources).filter((name) => name.endsWith('.go'))
  const hash = createHash('sha256')
  for (const name of names) hash.update(`${name}\n`).update(readFileSync(join(sources, name)))
  const program = join(cache, `verifier-${hash.digest('hex').slice(0, 16)}`)
  if (existsSync(program)) return program
  mkdirSync(cache, { recursive: true })
  // Concurrent builds use separate files, and the last one wins.
  const partial = `${program}.${process.pid}`
  const env = {
    ...process.env,
    GO111MODULE: 'off',
    GOFLAGS: '',
    GOPATH: gopath,
    GOPROXY: 'off',
    CGO_ENABLED: '0',
    GOCACHE: join(cache, 'objects'),
  }
  const built = await run('go', ['build', '-o', partial, '.'], { cwd: sources, env })
  if (built.code !== 0) {
    rmSync(partial, { force: true })
    throw new Error(`the Go verifier does not build:\n${built.lines.join('\n')}`)
  }
  renameSync(partial, program)
  return program
}

/** Verifies one exported ledger. The seconds are measured by the verifier itself. */
export async function timeGoVerifier(
  program: string,
  directory: string,
): Promise<{ readonly entries: number; readonly seconds: number }> {
  const { code, lines } = await run(program, ['log', '-time', directory])
  const said = lines.join('\n')
  const entries = /: (\d+) entries, 0 faults$/m.exec(said)?.[1]
  const seconds = /: ([\d.]+) s, \d+ entries\/s$/m.exec(said)?.[1]
  if (code !== 0 || entries === undefined || seconds === undefined) {
    throw new Error(`the Go verifier ended with ${code}:\n${said}`)
  }
  return { entries: Number(entries), seconds: Number(seconds) }
}

/** Runs a program to completion, regardless of its exit code. */
export function run(
  program: string,
  args: readonly string[],
  options: { readonly cwd?: string; readonly env?: NodeJS.ProcessEnv } = {},
): Promise<Ran> {
  return new Promise((resolve, reject) => {
    const limits = { timeout: timeoutMs, maxBuffer: 1 << 26 }
    execFile(program, args, { ...options, ...limits }, (error, stdout, stderr) => {
      const code = error === null ? 0 : error.code
      if (typeof code !== 'number') return reject(error ?? new Error(`${program} did not end`))
      resolve({ code, lines: `${stdout}${stderr}`.trimEnd().split('\n') })
    })
  })
}
