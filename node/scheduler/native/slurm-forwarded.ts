// [NATIVE-2] Marks the tasks that ran on proxy nodes. They are charged as forwarded jobs.

import { expandHostlist } from '../../../protocol/base/hostlist.ts'
import { isEndedRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import { failed } from '../batch/shell.ts'
import { isProxy } from '../slurm/proxies.ts'
import type { ListedJob, ListedRow, NativeShell } from './native-dialect.ts'

/** Whether each node is a proxy node. Slurm is asked again only for an unknown name. */
const known = new WeakMap<NativeShell, ReadonlyMap<string, boolean>>()

export async function withForwarded(
  shell: NativeShell,
  jobs: readonly Pick<ListedJob, 'id'>[],
  rows: readonly ListedRow[],
  signal: AbortSignal,
): Promise<ListedRow[]> {
  const ids = new Set(jobs.map(({ id }) => id))
  // The script runs on the first node.
  const firsts = rows.map(({ id, row, nodes }) =>
    nodes && ids.has(id) && isEndedRow(row) ? expandHostlist(nodes)?.[0] : undefined,
  )
  const names = firsts.filter((name) => name !== undefined)
  const before = known.get(shell)
  if (names.some((name) => !before?.has(name))) {
    const unlisted = names.map((name) => [name, before?.get(name) ?? false] as const)
    known.set(shell, new Map([...unlisted, ...(await readNodes(shell, signal))]))
  }
  return rows.map((one, at) =>
    known.get(shell)?.get(firsts[at] ?? '') ? { ...one, row: { ...one.row, forwarded: 1 } } : one,
  )
}

async function readNodes(shell: NativeShell, signal: AbortSignal): Promise<[string, boolean][]> {
  const result = await shell.run({ argv: ['sinfo', '--all', '-h', '-N', '-o', '%N %f'] }, signal)
  // Only an outage is worth a retry. With PrivateData=nodes, the command always fails.
  const failure = result.code === 0 ? undefined : failed('sinfo', result)
  if (failure?.code === 'unreachable') throw failure
  return [...result.stdout.matchAll(/^(\S+) (\S+)/gm)].map(([, name, features]) => [
    name!,
    isProxy({ features: features!.split(',') }),
  ])
}
