// Records the outcome of each test process in .cache/passed/HASH, so that the full suite can run
// in parts. HASH identifies the working tree, including uncommitted changes and new files.

import { execFileSync } from 'node:child_process'
import { appendFileSync, cpSync, existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'

/** Only the static checks read these pages, and they are never skipped. */
const unreadPages = [
  'test/README.md',
  ...['BENCHMARKS', 'CHANGELOG', 'COMPARISON', 'CONTRIBUTING', 'DECISIONS'].map(
    (name) => `docs/${name}.md`,
  ),
]

export interface Entry {
  readonly name: string
  readonly paths: readonly string[]
  /** `unsafe` is a failed safety check, which no later pass on the same tree cancels. */
  readonly outcome: 'passed' | 'skipped' | 'failed' | 'unsafe'
  readonly testsPassed: number
  readonly cpuSeconds: number
}

export interface Journal {
  readonly hash: string
  /** The entries of earlier runs, oldest first. */
  readonly earlier: readonly Entry[]
  /** Returns false, and records nothing more, once the tree has changed. */
  record(entry: Entry): boolean
}

/** Returns `undefined` outside a Git checkout. */
export function openJournal(root: string): Journal | undefined {
  if (!existsSync(join(root, '.git'))) return undefined
  mkdirSync(join(root, '.cache/passed'), { recursive: true })
  const hash = treeHash(root)
  const path = join(root, '.cache/passed', hash)
  // A killed run may have left an incomplete line.
  const lines = existsSync(path) ? readFileSync(path, 'utf8').match(/^\{.*\}$/gm) : null
  let isCurrent = true
  return {
    hash,
    earlier: (lines ?? []).map((line) => JSON.parse(line) as Entry),
    record(entry) {
      isCurrent &&= treeHash(root) === hash
      if (isCurrent) appendFileSync(path, `\n${JSON.stringify(entry)}`)
      return isCurrent
    },
  }
}

/** Stages the tree in a copy of the index, which spares Git from reading unchanged files. */
function treeHash(root: string): string {
  const git = (args: readonly string[], env = process.env): string =>
    execFileSync('git', args, { cwd: root, env, encoding: 'utf8' }).trim()
  const index = resolve(root, git(['rev-parse', '--git-path', 'index']))
  const copy = resolve(root, `.cache/index-${process.pid}`)
  const env = { ...process.env, GIT_INDEX_FILE: copy }
  try {
    if (existsSync(index)) cpSync(index, copy, { preserveTimestamps: true })
    git(['add', '--all'], env)
    git(['update-index', '--force-remove', ...unreadPages], env)
    return git(['write-tree'], env)
  } finally {
    rmSync(copy, { force: true })
  }
}
