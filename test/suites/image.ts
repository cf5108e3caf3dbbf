// Checks that a driver runs tasks in an image [IMAGE-3] [IMAGE-4] [IMAGE-5]. The image has only
// BusyBox and no mount points, like an image in a data set.

import { spawnSync } from 'node:child_process'
import { chmodSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Driver, LocalAccount, Submission, TaskImage } from '../../node/scheduler/driver.ts'
import { assert, eventually, type Context } from '../harness.ts'
import { busyboxRoot } from '../real/data/registry.ts'
import { programPath } from '../real/data/service.ts'
import { makeTag, never } from './driver-rig.ts'

export const nobody: LocalAccount = {
  name: 'nobody',
  uid: 65_534,
  gid: 65_534,
  groups: [65_534],
  home: '/nonexistent',
}

/** Appends the directory of a program to PATH for the rest of the test, or skips the test. */
export function usesProgram(ctx: Context, name: string): void {
  const path = process.env['PATH']
  process.env['PATH'] = `${path}:${dirname(programPath(ctx, name))}`
  ctx.after(() => (process.env['PATH'] = path))
}

export function busyboxImage(
  ctx: Context,
  runtime: TaskImage['runtime'],
  files: Readonly<Record<string, string>> = {},
): TaskImage {
  const root = busyboxRoot(ctx, { 'opt/tools/greet': '#!/bin/sh\necho hello\n', ...files })
  chmodSync(dirname(root), 0o711)
  return { runtime, root, environment: { PATH: '/opt/tools:/bin', OWN: 'image', BOTH: 'image' } }
}

/** Submits one task, whose directory has a link `input` to a read-only file. */
export async function submitScript(
  ctx: Context,
  driver: Driver,
  script: string,
  more: Partial<Submission>,
) {
  const base = ctx.tmp()
  const [directory, data] = [join(base, "task's"), join(base, 'data', 'token')]
  mkdirSync(join(directory, '.gridnode', 'tmp'), { recursive: true })
  mkdirSync(data, { recursive: true })
  writeFileSync(join(data, 'input'), 'data\n')
  chmodSync(join(data, 'input'), 0o666)
  for (const path of [base, dirname(data)]) chmodSync(path, 0o711)
  symlinkSync(join(data, 'input'), join(directory, 'input'))
  if (more.account) spawnSync('chown', ['-hR', `${more.account.uid}`, directory])
  const submission: Submission = {
    tag: makeTag(),
    jobName: 'image',
    tasks: [{ taskIndex: 7, directory }],
    command: ['sh', '-c', script],
    environment: { BOTH: "job's\n$HOME" },
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 },
    readOnly: [data],
    ...more,
  }
  const { localId } = assert.accepted(await driver.submit(submission, never))
  const read = (name: string): string =>
    existsSync(join(directory, name)) ? readFileSync(join(directory, name), 'utf8') : ''
  const output = (): string => read('.gridnode/stdout') + read('.gridnode/stderr')
  const status = async () =>
    (await driver.query(never)).find(({ tag }) => tag === submission.tag)?.status
  ctx.after(async () => {
    await driver.cancel(submission.tag, 'all', never)
    await eventually(async () => (await status())?.kind === 'ended')
  })
  return {
    tag: submission.tag,
    localId,
    read,
    output,
    ended: () =>
      eventually(async () => {
        const seen = await status()
        return seen?.kind === 'ended' ? seen : undefined
      }),
    prints: (text: string) =>
      eventually(async () => {
        const { kind } = (await status()) ?? {}
        assert.ok(kind !== 'ended', output())
        return kind === 'running' && output().includes(text)
      }),
  }
}

const inspect = `pwd; greet; cat input; echo "$OWN $BOTH $HOME $PATH $GRIDNODE_TASK_ID"
for path in input /new /bin/new /opt/tools/greet; do (: >>$path) 2>/dev/null && echo wrote $path; done
echo result >result; echo temporary >/tmp/file; ls /usr/bin/perl 2>/dev/null
[ ! -s /etc/hosts ] || echo 1; env | grep CARRIED
trap 'echo signaled' USR1
trap 'trap "" TERM; sleep 0.3; echo saved >saved; exit 3' TERM
echo ready
while :; do sleep 0.1; done 2>/dev/null`

/** Runs a task that inspects its surroundings, enters it, signals it and cancels it. */
export async function checkImageTask(
  ctx: Context,
  driver: Driver,
  more: Partial<Submission>,
  cancel?: (localId: string) => unknown,
): Promise<void> {
  const task = await submitScript(ctx, driver, inspect, more)
  const directory = more.seenAt ?? '/gridnode/task'
  await task.prints('ready')
  const variables = "image job's\n$HOME /tmp /opt/tools:/bin 7"
  assert.equal(task.output(), `${directory}\nhello\ndata\n${variables}\n1\nready\n`)
  assert.equal([task.read('result'), task.read('.gridnode/tmp/file')], ['result\n', 'temporary\n'])

  const entry = assert.accepted(await driver.enter!(task.tag, 7, never))
  const command = ['sh', '-c', 'pwd; greet; cat input /tmp/file; echo $OWN']
  const [program, ...args] = [...entry.prefix, ...(entry.innerPrefix ?? []), ...command]
  const inside = spawnSync(program!, args, { env: entry.environment, cwd: entry.cwd })
  const expected = `${directory}\nhello\ndata\ntemporary\nimage\n`
  assert.equal(String(inside.stdout), expected, String(inside.stderr))

  assert.accepted(await driver.control(task.tag, 'all', { kind: 'signal', name: 'USR1' }, never))
  await task.prints('signaled')
  await (cancel ? cancel(task.localId) : driver.cancel(task.tag, 'all', never))
  await task.ended()
  assert.equal(task.read('saved'), 'saved\n', task.output())
}
