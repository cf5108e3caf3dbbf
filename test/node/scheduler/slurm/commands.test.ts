// Tests the arguments of Slurm's commands, and that the job script quotes every argument and
// directory for the shell.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { formatIndexes } from '../../../../node/scheduler/batch/indexes.ts'
import { batchScript, claimedElsewhereCode } from '../../../../node/scheduler/batch/job-script.ts'
import type { Submission } from '../../../../node/scheduler/driver.ts'
import { run } from '../../../../node/scheduler/processes/exec.ts'
import { readEnd } from '../../../../node/scheduler/processes/task-records.ts'
import {
  cancelArguments,
  slurmScript,
  submitArguments,
} from '../../../../node/scheduler/slurm/commands.ts'
import { quotedWord } from '../../../../protocol/base/shell-word.ts'
import { assert, eventually, suite } from '../../../harness.ts'

const t = suite('Slurm commands and job script')
const tag = '00000000000000ab'
const timeoutMs = 600_000

/** The resources of tasks that really run. On a busy machine, a task may take long. */
const resources = { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 9_000 }

function submission(changes: Partial<Submission> = {}): Submission {
  return {
    tag,
    jobName: "o'brien; rm",
    command: ['true'],
    environment: {},
    tasks: [{ taskIndex: 0, directory: '/x/0' }],
    resources: { coresPerTask: 2, memoryBytesPerTask: 1_500_000, walltimeSeconds: 61 },
    ...changes,
  }
}

t("requests a task's resources, rounded up to Slurm's units", () => {
  const extraArguments = ['--account=grid']
  const options = { partition: 'main', extraArguments }
  const words = submitArguments(submission(), options)
  for (const word of [
    '--job-name=gn-00000000000000ab',
    '--cpus-per-task=2',
    '--mem=2M',
    '--time=2',
    '--no-requeue',
    '--export=ALL',
    '--partition=main',
    '--account=grid',
    '--comment=gridnode 00000000000000ab o_brien_ rm',
  ]) {
    assert.ok(words.includes(word), word)
  }
  const owner = { user: 'ada', home: 'a.example' }
  assert.ok(
    submitArguments(submission({ owner }), options).includes(
      '--comment=gridnode 00000000000000ab ada@a.example o_brien_ rm',
    ),
  )
  assert.ok(!words.some((word) => /^--(array|nice)/.test(word)))
  assert.ok(submitArguments(submission({ guest: true }), options).includes('--nice=1000'))
  const tasks = [4, 7, 9].map((taskIndex) => ({ taskIndex, directory: `/x/${taskIndex}` }))
  const array = submitArguments(submission({ tasks, queue: 'short' }), options)
  assert.ok(array.includes('--array=0-2') && array.includes('--partition=short'))
})

t('passes a begin time without fractions or a zone, which sbatch rejects', () => {
  const request = { ...submission(), beginsEpochMs: Date.UTC(2030, 0, 18, 17, 55, 30) }
  assert.ok(
    submitArguments(request, { extraArguments: [] }).includes('--begin=2030-01-18T17:55:30'),
  )
})

t('requests nodes, processes and the GPU model with the options of sbatch', () => {
  const asked = (resources: Partial<Submission['resources']>): string =>
    submitArguments(
      submission({ resources: { ...submission().resources, memoryBytesPerTask: 0, ...resources } }),
      { extraArguments: [] },
    )
      .filter((word) => /^--(nodes|ntasks|cpus|mincpus|mem|gres)/.test(word))
      .join(' ')
  assert.equal(asked({ coresPerTask: 4 }), '--nodes=1 --ntasks=1 --cpus-per-task=4')
  assert.equal(
    asked({ coresPerTask: 4, processes: { count: 4, coresEach: 1 } }),
    '--nodes=1 --ntasks=4',
  )
  const chunk = (nodes: number, coresPerNode: number) => ({
    nodes,
    coresPerNode,
    memoryBytesPerNode: coresPerNode * 2 ** 20,
    gpusPerNode: 0,
  })
  const even = { coresPerTask: 16, chunks: [chunk(2, 8)], processes: { count: 4, coresEach: 2 } }
  assert.equal(
    asked(even),
    '--nodes=2 --ntasks=4 --ntasks-per-node=2 --cpus-per-task=2 --mincpus=8 --mem=8M',
  )
  const uneven = [chunk(1, 2), chunk(1, 1)]
  assert.equal(
    asked({ coresPerTask: 3, chunks: uneven, processes: { count: 3, coresEach: 1 } }),
    '--nodes=2 --ntasks=3 --mem=2M',
  )
  assert.equal(
    asked({ gpusPerTask: 2, gpuModel: 'a100' }),
    '--nodes=1 --ntasks=1 --cpus-per-task=2 --gres=gpu:a100:2',
  )
  assert.equal(
    asked({ gpusPerTask: 1, nodeSelectors: [{ kind: 'gres', value: 'nvme:500' }] }),
    '--nodes=1 --ntasks=1 --cpus-per-task=2 --gres=gpu:1,nvme:500',
  )
})

t('formats array indexes as ranges', () => {
  assert.equal(formatIndexes([7, 0, 2, 1, 9, 10]), '0-2,7,9-10')
  assert.equal(cancelArguments('12', [3, 4]), ['12_[3-4]'])
  assert.equal(cancelArguments('12', 'all'), ['12'])
})

t('quotes any word for a shell', async () => {
  const words = ["it's", '$HOME `id` "x"', 'a\nb', '', '*', '-n', '~', '\\', "''"]
  const script = `printf '%s|' ${words.map(quotedWord).join(' ')}`
  const { stdout } = await run(['sh', '-c', script], { timeoutMs })
  assert.equal(stdout, words.map((word) => `${word}|`).join(''))
})

t("the script runs the task for its array index once, in that task's directory", async (ctx) => {
  const root = ctx.tmp()
  const tasks = [3, 8].map((taskIndex) => ({
    taskIndex,
    directory: join(root, `it's $${taskIndex}`),
  }))
  for (const { directory } of tasks) mkdirSync(directory)
  const environment = { COLOUR: "red 'and' $blue\nnext" }
  const print = 'printf "%s,%s,%s,%s" "$GRIDNODE_TASK_ID" "$GRIDNODE_TRANCHE" "$COLOUR" "$1"'
  const command = ['sh', '-c', `${print}; echo no >&2; exit 5`, 'name', "an 'argument'"]
  const script = batchScript(submission({ tasks, environment, command, resources }), slurmScript, {
    graceSeconds: 500,
    hintPath: join(root, 'hint'),
  })
  const env = {
    PATH: process.env['PATH'] ?? '',
    SLURM_JOB_ID: '71',
    SLURM_ARRAY_JOB_ID: '70',
    SLURM_ARRAY_TASK_ID: '1',
  }
  const first = await run(['sh', '-s'], { timeoutMs, input: script, env })
  assert.equal(first, { code: 5, stdout: '', stderr: '' })
  const own = join(root, "it's $8", '.gridnode')
  const expected = `8,${tag},${environment.COLOUR},an 'argument'`
  assert.equal(readFileSync(join(own, 'stdout'), 'utf8'), expected)
  assert.equal(readFileSync(join(own, 'stderr'), 'utf8'), 'no\n')
  assert.equal(readFileSync(join(own, `${tag}.start`), 'utf8'), 'start 70 1\n')
  const end = readEnd(join(own, tag))
  assert.equal([end?.how, end?.exitCode], ['exited', 5])
  assert.equal(readFileSync(join(root, 'hint'), 'utf8'), '')
  const second = await run(['sh', '-s'], { timeoutMs, input: script, env })
  assert.equal(second.code, claimedElsewhereCode)
  assert.equal(readFileSync(join(own, 'stdout'), 'utf8'), expected)
  assert.equal(readFileSync(join(own, `${tag}.twice`), 'utf8'), '\n')
})

t("records the peak memory and CPU time from the job's own control group", async (ctx) => {
  const groups = ctx.tmp()
  const put = (group: string, file: string, text: string): void => {
    mkdirSync(join(groups, group), { recursive: true })
    writeFileSync(join(groups, group, file), `${text}\n`)
  }
  const [first, second] = ['memory/slurm_n1/uid_0/job_71', 'system.slice/slurmstepd.scope/job_71']
  put(first, 'memory.max_usage_in_bytes', '101')
  put(first, 'memory.stat', 'cache 90\ntotal_cache 40\ntotal_rss 0')
  put(second, 'memory.peak', '102')
  put(second, 'memory.stat', 'anon 0\nfile 51\nkernel 3')
  const endIn = async (text: string) => {
    const directory = ctx.tmp()
    writeFileSync(join(groups, 'self'), text)
    const one = submission({ resources, tasks: [{ taskIndex: 0, directory }] })
    const script = batchScript(one, slurmScript, {
      graceSeconds: 500,
      hintPath: '/no/such/directory/hint',
    })
      .replaceAll('/proc/self/cgroup', join(groups, 'self'))
      .replaceAll('/sys/fs/cgroup', groups)
    const env = { PATH: process.env['PATH'] ?? '', SLURM_JOB_ID: '71', peak: '7' }
    const ran = await run(['sh', '-s'], { timeoutMs, input: script, env })
    assert.equal(ran, { code: 0, stdout: '', stderr: '' })
    const end = readEnd(join(directory, '.gridnode', tag))
    assert.equal(end?.exitCode, 0)
    return end
  }
  const peakIn = async (text: string) => (await endIn(text))?.memoryBytesPeak
  put('cpu,cpuacct/slurm/job_71', 'cpuacct.usage', '70000000000')
  put(second, 'cpu.stat', 'usage_usec 80000000\nuser_usec 1')
  assert.equal((await endIn('2:cpu,cpuacct:/slurm/job_71/step_batch\n'))?.cpuMs, 70_000)
  assert.equal((await endIn(`0::/${second}/step_batch\n`))?.cpuMs, 80_000)
  const frozen = '6:freezer:/slurm_n1/uid_0/job_71/step_batch\n'
  const one = '4:memory:/slurm_n1/uid_0/job_71/step_batch/task_0\n0::/\n'
  assert.equal(await peakIn(frozen + one), 101)
  const two = '0::/system.slice/slurmstepd.scope/job_71/step_batch/user/task_0\n'
  assert.equal(await peakIn(two), 102)
  const bySluid = 'system.slice/n1_slurmstepd.scope/sEKNKTV3WPV500'
  put(bySluid, 'memory.peak', '103')
  put(bySluid, 'memory.stat', 'anon 0\nfile 5')
  assert.equal(await peakIn(`0::/${bySluid}/step_batch/user/task_0\n`), 103, 'Slurm 26.05')
  put(second, 'memory.stat', 'anon 0\nfile 52')
  assert.equal(await peakIn(two), undefined, 'the memory was page cache')
  assert.equal(await peakIn(`${frozen}4:memory:/\n0::/system.slice/slurmd.service\n`), undefined)
  assert.equal(
    await peakIn('0::/slurm/job_711/step_batch\n'),
    undefined,
    'the group belongs to another job',
  )
})

t(
  'the script detects the end of its command even if it starts with SIGCHLD blocked',
  async (ctx) => {
    const directory = ctx.tmp()
    // The daemon also creates this directory, so no other program starts before the script waits.
    mkdirSync(join(directory, '.gridnode'))
    const script = batchScript(
      submission({
        tasks: [{ taskIndex: 0, directory }],
        command: ['sh', '-c', 'sleep 0.1; exit 3'],
        resources,
      }),
      slurmScript,
      { graceSeconds: 500, hintPath: '/no/such/directory/hint' },
    )
    const argv = ['env', '--block-signal=CHLD', '/bin/sh', '-s']
    const env = { PATH: process.env['PATH'] ?? '', SLURM_JOB_ID: '71' }
    assert.equal((await run(argv, { timeoutMs, input: script, env })).code, 3)
  },
)

t(
  'a task cannot fake the exit code that means another Slurm job already ran the task',
  async (ctx) => {
    const directory = ctx.tmp()
    const command = ['sh', '-c', `rm -rf .gridnode; exit ${claimedElsewhereCode}`]
    const script = batchScript(
      submission({
        tasks: [{ taskIndex: 0, directory }],
        command,
        resources,
      }),
      slurmScript,
      { graceSeconds: 500, hintPath: '/no/such/directory/hint' },
    )
    const env = { PATH: process.env['PATH'] ?? '', SLURM_JOB_ID: '71' }
    assert.equal((await run(['sh', '-s'], { timeoutMs, input: script, env })).code, 1)
  },
)

t('enforces the walltime to the second, and records it as the cause', async (ctx) => {
  const directory = ctx.tmp()
  const script = batchScript(
    submission({
      tasks: [{ taskIndex: 0, directory }],
      command: ['sleep', '9000'],
      resources: { ...resources, walltimeSeconds: 1 },
    }),
    slurmScript,
    { graceSeconds: 500, hintPath: '/no/such/directory/hint' },
  )
  const env = { PATH: process.env['PATH'] ?? '', SLURM_JOB_ID: '71' }
  const { code, stderr } = await run(['sh', '-s'], { timeoutMs, input: script, env })
  assert.equal([code, stderr], [143, ''])
  const end = readEnd(join(directory, '.gridnode', tag))
  assert.equal([end?.how, end?.exitCode], ['walltime', 143])
  assert.ok((end?.durationMs ?? 0) >= 1_000)
})

t(
  'a program that receives SIGTERM before the job script does has time to save its data',
  async (ctx) => {
    const directories = [ctx.tmp(), ctx.tmp()]
    const [directory = '', other = ''] = directories
    writeFileSync(
      join(directory, 'model'),
      `trap 'sleep 1; echo saved >saved; exit 0' TERM
echo $PPID $$ >ready
while :; do sleep 0.1; done`,
    )
    const script = batchScript(
      submission({
        tasks: directories.map((one, taskIndex) => ({ taskIndex, directory: one })),
        command: ['sh', '-c', 'bash model; echo >went-on'],
        resources,
      }),
      slurmScript,
      { graceSeconds: 500, hintPath: '/dev/null', worklifeSeconds: 500 },
    )
    const env = { PATH: process.env['PATH'] ?? '', SLURM_JOB_ID: '71', SLURM_ARRAY_TASK_ID: '0' }
    const ended = run(['sh', '-s'], { timeoutMs, input: script, env })
    const pids = await eventually(() =>
      /^(\d+) (\d+)\n$/.exec(readFileSync(join(directory, 'ready'), 'utf8'))?.slice(1),
    )
    for (const pid of pids) process.kill(Number(pid), 'SIGTERM')
    assert.equal((await ended).code, 143)
    assert.equal(readFileSync(join(directory, 'saved'), 'utf8'), 'saved\n')
    assert.equal(existsSync(join(directory, 'went-on')), false)
    assert.equal(readEnd(join(directory, '.gridnode', tag))?.exitCode, 143)
    assert.equal(existsSync(join(other, '.gridnode')), false, 'the job starts no other task')
  },
)

t('a signal that arrives before the command starts is delivered to it', async (ctx) => {
  const directory = ctx.tmp()
  mkdirSync(join(directory, '.gridnode'))
  writeFileSync(join(directory, '.gridnode', `${tag}.signal`), 'KILL\n')
  const script = batchScript(
    submission({
      tasks: [{ taskIndex: 0, directory }],
      command: ['sleep', '300'],
      resources,
    }),
    slurmScript,
    { graceSeconds: 500, hintPath: '/dev/null' },
  )
  const env = { PATH: process.env['PATH'] ?? '', SLURM_JOB_ID: '71' }
  assert.equal((await run(['sh', '-s'], { timeoutMs, input: script, env })).code, 137)
})

t(
  'the script stops retrying signal delivery if the program has left its process group',
  async (ctx) => {
    const directory = ctx.tmp()
    const program = `echo USR2 >.gridnode/${tag}.signal; kill -s USR1 "$SCRIPT"
until [ -s tries ]; do sleep 0.1; done`
    const script = batchScript(
      submission({
        tasks: [{ taskIndex: 0, directory }],
        command: ['setsid', 'sh', '-c', program],
        resources,
      }),
      slurmScript,
      { graceSeconds: 500, hintPath: '/dev/null' },
    )
    // The pauses between attempts take no time here. After 200 of them, the program exits.
    const input = `export SCRIPT=$$ naps=0
sleep() {
  [ "$1" = 0.2 ] || { command sleep "$@"; return; }
  naps=$((naps + 1))
  [ "$naps" -lt 200 ] || echo "$naps" >tries
}
${script.replace('trap pass USR1', `trap 'pass; echo "$naps" >tries' USR1`)}`
    const env = { PATH: process.env['PATH'] ?? '', SLURM_JOB_ID: '71' }
    assert.equal((await run(['sh', '-s'], { timeoutMs, input, env })).code, 0)
    assert.equal(readFileSync(join(directory, 'tries'), 'utf8'), '50\n')
  },
)
