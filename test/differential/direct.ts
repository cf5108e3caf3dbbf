// Runs the tasks of a case directly in a copy of its files, as a plain scheduler does. The results
// are the oracle of the differential test.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { singleQuoted } from '../../protocol/base/shell-word.ts'
import { editScript, literalScript, type Case } from './case.ts'
import { jobDirectory, readTree, removeTree, writeTree, type Tree } from './tree.ts'

/** One shell runs all scripts, because forking a large process costs more than a script. */
export interface Shell extends AsyncDisposable {
  run(directory: string, scripts: readonly string[]): Promise<void>
}

export interface Oracle {
  /** The result of all tasks in order, followed by the local edits. */
  readonly expected: Tree
  /** The results for the other orders of array tasks. */
  reordered(): Promise<Tree[]>
  /** The results for each order of tasks, with the local edits before one of them. */
  editedEarlier(): Promise<Tree[]>
  /** The results for each order of tasks, without the local edits. */
  unedited(): Promise<Tree[]>
  /** The results after each job of a chain but the last. */
  intermediate(): Promise<Tree[]>
  /** The results of all subsets of the tasks and edits, which have every legitimate content. */
  partial(): AsyncIterable<Tree>
}

export const taskVariables = { PATH: '/usr/bin:/bin', LC_ALL: 'C' }

export function openShell(): Shell {
  const child = spawn('/bin/sh', { env: taskVariables, stdio: ['pipe', 'pipe', 'inherit'] })
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  return {
    async run(directory, scripts) {
      const commands = scripts.map(
        (one) => `(cd ${singleQuoted(directory)} || exit\n${one}\n) </dev/null >/dev/null 2>&1\n`,
      )
      child.stdin.write(`${commands.join('')}echo\n`, 'latin1')
      if ((await lines.next()).done) throw new Error(`the shell exited in:\n${scripts.join('\n')}`)
    },
    async [Symbol.asyncDispose]() {
      child.stdin.end()
      if (child.exitCode === null) await once(child, 'exit')
    },
  }
}

/** @param omitted operations that visibly failed or did not run under gridnode */
export async function openOracle(
  { shell, directory }: { readonly shell: Shell; readonly directory: string },
  one: Case,
  omitted: readonly number[],
): Promise<Oracle> {
  const run = async (scripts: readonly string[]): Promise<Tree> => {
    const home = mkdtempSync(join(directory, 'direct-'))
    writeTree(home, one.files)
    await shell.run(jobDirectory(home), scripts)
    const tree = readTree(home)
    removeTree(home)
    return tree
  }
  const jobs = one.jobs.map((job) => {
    const operations = job.operations
      .filter(({ id }) => !omitted.includes(id))
      .map((it) =>
        omitted.includes(-it.id) ? { ...it, command: it.command.split(' && ')[0]! } : it,
      )
    const script = literalScript({ ...job, operations })
    return Array.from({ length: job.tasks }, (_, at) => `SLURM_ARRAY_TASK_ID=${at + 1}\n${script}`)
  })
  const edits = one.edits.map(editScript)
  const orders = jobs.reduce<string[][]>(
    (starts, tasks) =>
      starts.flatMap((start) => permutations(tasks).map((end) => [...start, ...end])),
    [[]],
  )
  const earlier = orders.flatMap((order) => order.map((_, at) => order.toSpliced(at, 0, ...edits)))
  return {
    expected: await run([...orders[0]!, ...edits]),
    reordered: () => Promise.all(orders.slice(1).map((order) => run([...order, ...edits]))),
    editedEarlier: () => Promise.all(earlier.map(run)),
    unedited: () => Promise.all(orders.map(run)),
    intermediate: () =>
      Promise.all(jobs.slice(1).map((_, at) => run(jobs.slice(0, at + 1).flat()))),
    async *partial() {
      const all = [...orders, ...earlier].flatMap(subsets).filter(({ length }) => length > 0)
      const distinct = new Map(all.map((scripts) => [scripts.join('\n'), scripts]))
      for (const scripts of distinct.values()) yield await run(scripts)
    },
  }
}

function permutations(items: readonly string[]): string[][] {
  if (items.length === 0) return [[]]
  return items.flatMap((first, at) =>
    permutations(items.toSpliced(at, 1)).map((rest) => [first, ...rest]),
  )
}

function subsets(items: readonly string[]): string[][] {
  return items.reduce<string[][]>(
    (all, item) => [...all, ...all.map((one) => [...one, item])],
    [[]],
  )
}
