// Runs a script in a copy of a directory, and merges that copy back without a daemon. The copy is
// also the oracle: it is what the script leaves on a shared file system.

import { execFileSync } from 'node:child_process'
import { createReadStream, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Context } from '../../../cli/base/command.ts'
import { mergeResults } from '../../../cli/results/merge-results.ts'
import type { MergeOutcome, MergeTask } from '../../../cli/results/merge-state.ts'
import type { JobRecord } from '../../../cli/results/records.ts'
import { listingOf } from '../../../cli/results/rescan.ts'
import { restoreFiles, type RestoreOptions } from '../../../cli/results/restore.ts'
import type { SentFile } from '../../../cli/results/tree-entries.ts'
import { digestOf } from '../../../cli/submit/share/file-hashes.ts'
import { listShare, selectAgain } from '../../../cli/submit/share/list-share.ts'
import { openPathRules } from '../../../cli/submit/share/path-rules.ts'
import type { Share } from '../../../cli/submit/share/share.ts'
import type { ResultTree, TreeListing } from '../../../protocol/api/batch.ts'

/** Its decimal form is 7. */
export const job = '000000000007'

export function sh(cwd: string, script: string): string {
  return execFileSync('bash', ['-ec', script], { cwd, encoding: 'utf8' })
}

/** Lists the types, modes, link targets and contents below a directory. */
export function snapshot(directory: string): string {
  const list = `find . -mindepth 1 -printf '%p %y %m %l\\n'; find . -type f -exec cksum {} +`
  return sh(directory, `(${list}) | sort`)
}

/** Marks each file as one to which the recorder has seen the task append. */
export function recorded(tree: ResultTree): ResultTree {
  return { ...tree, files: tree.files.map((file) => ({ ...file, redirection: 'recorded' })) }
}

/** `base` has the user's directory `work`, its version `sent`, and a directory for each task. */
export function openMergeRig(base: string, review: Pick<MergeTask, 'uses' | 'supersedes'> = {}) {
  const work = join(base, 'work')
  const terminal = {
    env: { HOME: join(base, 'home') },
    cwd: work,
    nowEpochMs: Date.now,
    sleep,
    err: {},
  }
  const client = {
    // A slow merge reports its progress.
    call: async () => undefined,
    callForBytes: async () => new Uint8Array(),
    bytes: (_: string, { query }: { query: { task: number; path: string; version?: string } }) =>
      createReadStream(join(base, query.version ? 'sent' : `task${query.task}`, query.path)),
  }
  const context = { terminal, client: () => client } as unknown as Context
  const list = async (root: string, more: Partial<Share> = {}) => {
    const parts = [{ path: root, extent: 'whole' } as const]
    const share = {
      root,
      parts,
      bytesMax: 2 ** 30,
      links: [],
      generated: [],
      excluded: [],
      ...more,
    }
    return listShare(share, selectAgain(share, context.terminal)!, context.terminal)
  }
  const pathsIn = (name: string) => sh(base, `find ${name} -printf '%P\\n'`).split('\n')
  const crowded = new Set<string>()
  return {
    base,
    work,
    context,
    list,
    send(setup: string): void {
      mkdirSync(work, { recursive: true })
      sh(work, `${setup}\ncp -a . ../sent`)
    },
    /** Starts or continues a task, and returns its snapshot. Files named `*.log` count as appended to. */
    async run(script: string, task = 0): Promise<string> {
      const directory = join(base, `task${task}`)
      sh(
        base,
        `[ -d ${directory} ] || cp -a sent ${directory}; cd ${directory}; TASK=${task}; ${script}`,
      )
      const { manifest } = await list(directory)
      const left = new Set(pathsIn(directory))
      const tree: ResultTree = {
        ...manifest,
        files: manifest.files.map((file) => ({
          ...file,
          executable: file.executable === 1,
          digest: digestOf(file.chunks),
          ...(file.path.endsWith('.log') && { redirection: 'append' as const }),
        })),
        changes: { complete: true, deleted: pathsIn('sent').filter((path) => !left.has(path)) },
      }
      const sent = listingOf(await list(join(base, 'sent')))
      writeFileSync(`${directory}.json`, JSON.stringify([sent, tree]))
      return snapshot(directory)
    },
    merge(
      task = 0,
      edit = (tree: ResultTree) => tree,
      delivered?: readonly SentFile[],
    ): Promise<MergeOutcome> {
      const stored = readFileSync(join(base, `task${task}.json`), 'utf8')
      const [sent, tree] = JSON.parse(stored) as [TreeListing, ResultTree]
      const record = { job, root: work, submittedEpochMs: 0, brought: [] } as unknown as JobRecord
      const rules = openPathRules(work, context.terminal)
      const source = { context, share: record, rules, job, task, isArray: true, ...review }
      const outputs = { outputFiles: [], receivesOutput: () => false }
      return mergeResults({ ...source, ...outputs, record, crowded }, sent, edit(tree), delivered)
    },
    restore: (options: RestoreOptions = {}) => restoreFiles(context, job, options),
  }
}
