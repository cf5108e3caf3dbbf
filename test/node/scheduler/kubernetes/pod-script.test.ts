// Runs the script of a pod as the first process of a PID namespace, with the shells of common images.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { claimedElsewhereCode } from '../../../../node/scheduler/batch/job-script.ts'
import { parseSample } from '../../../../node/scheduler/batch/metrics/sampler.ts'
import { podScript } from '../../../../node/scheduler/kubernetes/pod-script.ts'
import { run } from '../../../../node/scheduler/processes/exec.ts'
import { readEnd, readStart } from '../../../../node/scheduler/processes/task-records.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('task script in a Kubernetes pod')
const tag = 'feedfacefeedface'

function pod(
  ctx: Context,
  shell: readonly string[],
  script: string,
  { walltimeSeconds = 9_000, graceSeconds = 9_000 } = {},
) {
  const directory = ctx.tmp()
  const submission = {
    tag,
    jobName: 'j',
    command: ['sh', '-c', script],
    environment: { WORD: `$(HOME) "it's"` },
    tasks: [3, 17].map((taskIndex) => ({ taskIndex, directory })),
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds },
  }
  const path = join(ctx.tmp(), 'job.sh')
  writeFileSync(path, podScript(submission, graceSeconds, directory))
  const own = join(directory, '.gridnode')
  mkdirSync(own)
  const sandbox = 'bwrap --dev-bind / / --proc /proc --unshare-pid --as-pid-1 --die-with-parent'
  const env = { PATH: '/usr/bin:/bin', JOB_COMPLETION_INDEX: '1' }
  const options = { env, timeoutMs: 600_000, signal: ctx.signal }
  return {
    base: join(own, tag),
    start: async () => (await run([...sandbox.split(' '), ...shell, path], options)).code,
    stdout: () => readFileSync(join(own, 'stdout'), 'utf8'),
  }
}

for (const shell of [['dash'], ['busybox', 'sh'], ['bash', '--posix']]) {
  const [name = ''] = shell
  const test = (what: string, body: (ctx: Context) => Promise<void>): void =>
    t(`${name}: ${what}`, async (ctx) => {
      const isInstalled = ['bwrap', name].every((one) => existsSync(`/usr/bin/${one}`))
      if (!isInstalled) ctx.skip(`bubblewrap or ${name} is not installed`)
      await body(ctx)
    })

  test('runs its task once, with its variables and exit code', async (ctx) => {
    const { base, start, stdout } = pod(ctx, shell, 'echo "$GRIDNODE_TASK_ID $WORD"; exit 7')
    assert.equal([await start(), await start()], [7, claimedElsewhereCode])
    assert.equal(stdout(), `17 $(HOME) "it's"\n`)
    assert.equal(readStart(base).kind, 'claimed')
    assert.equal([readEnd(base)?.how, readEnd(base)?.exitCode], ['exited', 7])
  })

  test('samples a running task', async (ctx) => {
    const wait = `until [ -s .gridnode/${tag}.usage ]; do sleep 0.2; done; exit 7`
    const { base, start } = pod(ctx, shell, wait)
    assert.equal(await start(), 7)
    assert.ok(parseSample(readFileSync(`${base}.usage`, 'utf8'))?.memoryBytesPeak)
  })

  test("on SIGTERM, waits for the task's program to exit even if its parent shell has already exited", async (ctx) => {
    const program = `trap 'sleep 0.2; echo saved; exit' TERM; kill -TERM 1; while :; do sleep 0.1; done`
    const { base, start, stdout } = pod(ctx, shell, `bash -c "${program}"; echo continued`)
    assert.equal([await start(), readEnd(base)?.how, stdout()], [143, 'cancelled', 'saved\n'])
  })

  test('terminates a task at its walltime, and forwards a signal', async (ctx) => {
    const late = pod(ctx, shell, 'sleep 9000', { walltimeSeconds: 1 })
    const request = `echo KILL >.gridnode/new; mv .gridnode/new .gridnode/${tag}.signal; sleep 9000`
    const signaled = pod(ctx, shell, request)
    const stubborn = pod(ctx, shell, `trap '' TERM; kill -TERM 1; sleep 9000`, { graceSeconds: 1 })
    const pods = [late, signaled, stubborn]
    assert.equal(await Promise.all(pods.map(({ start }) => start())), [143, 137, 137])
    assert.equal(
      pods.map(({ base }) => readEnd(base)?.how),
      ['walltime', 'exited', 'cancelled'],
    )
  })
}
