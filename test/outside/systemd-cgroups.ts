// Tests forwarded jobs between two Slurm sites that confine jobs with cgroup v2, in a virtual machine.
// Plain Slurm at the home provides the reference.
// time limit: 7200 s

import type { JobDetail } from '../../protocol/api/jobs.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { assert, suite } from '../harness.ts'
import { bootConfinedCenters, type RunAs } from '../manual/confined-centers.ts'

const t = suite('forwarded jobs under cgroups')
let runAs: RunAs

t.before(async (ctx) => {
  runAs = await bootConfinedCenters(ctx)
})

const batchCommands = 'export PATH=~/grid-bin:$PATH GRIDNODE_BATCH_OPTIONS=--sites=south.example'
const ways = {
  plain: 'export SBATCH_PARTITION=main',
  overflow: 'export SBATCH_PARTITION=grid',
  /** Only a job that has a partition of its home can return. */
  returning: 'export SBATCH_PARTITION=main,grid',
  batch: batchCommands,
}

interface Outcome {
  /** The exit code of `sbatch --wait`. */
  readonly code: number
  readonly state: string
  readonly comment: string
  /** The files of its directory, except for the script and standard error. */
  readonly files: Readonly<Record<string, string>>
  readonly errors: string
}

/** Runs the scripts at the same time, each in a directory of its own, with 100 MiB of memory. */
async function runJobs<Name extends string>(
  way: keyof typeof ways,
  scripts: Readonly<Record<Name, string>>,
): Promise<Record<Name, Outcome>> {
  const names = Object.keys(scripts) as Name[]
  const submissions = names.map((name) => {
    const script = `#!/bin/bash\n#SBATCH -t 20 --mem 100M -o out -e errors\n${scripts[name]}\n`
    return `(mkdir -p ${way}/${name} && cd ${way}/${name} || exit
      printf %s ${shellWord(script)} >job.sh
      id=$(sbatch --wait --parsable job.sh)
      { echo "$?|$(squeue -h -t all -j "$id" -o '%T|%k')"; for file in *; do
        printf '\\0%s\\0' "$file"; cat "$file"; done; } >~/.${way}-${name}) &`
  })
  await runAs('ada@north', `${ways[way]}\n${submissions.join('\n')}\nwait`)
  const outcomes = {} as Record<Name, Outcome>
  for (const name of names) {
    const [head = '', ...parts] = (await runAs('ada@north', `cat .${way}-${name}`)).split('\0')
    const [code, state = '', comment = ''] = head.trim().split('|')
    const pairs = parts.flatMap((part, at) => (at % 2 ? [] : [[part, parts[at + 1]!] as const]))
    const { 'job.sh': _, errors = '', ...files } = Object.fromEntries(pairs)
    outcomes[name] = { code: Number(code), state, comment, files, errors }
  }
  return outcomes
}

const hostJobCount = async (): Promise<number> =>
  Number(await runAs('root@south', 'squeue -h -t all | wc -l'))

/** Prints the CPUs that a process has, those that it can take, and its memory in MiB as Java finds it. */
const showLimits = `limits() {
  local group=/sys/fs/cgroup$(cut -d : -f 3 /proc/self/cgroup) values=
  for (( ; \${#group} > 14; )); do values+=" $(cat $group/memory.max)"; group=\${group%/*}; done
  echo "$(nproc) $(taskset -c 0-2 nproc) $(($(printf '%s\\n' $values | grep -v max | sort -n | head -n 1) >> 20))"
}
export -f limits`

t('a job with a module and steps has the limits and the files of plain Slurm', async () => {
  const steps = `#SBATCH -n 2
set -e
${showLimits}
module load seqtool/2.1
printf '>a\\nAACG\\n' >reads.fa
srun seqtool revcomp reads.fa >strands
limits >script
srun bash -c limits >tasks
srun -n 1 --exact --mem 60M bash -c limits >step
# The kernel can drop these pages, unless a directory has become a file system in memory.
for directory in . "\${TMPDIR:-/tmp}" "$SCRATCH"; do
  head -c 120M /dev/zero >"$directory/large" && rm "$directory/large"
done
seqtool --version`
  const files = {
    out: 'seqtool 2.1\n',
    'reads.fa': '>a\nAACG\n',
    script: '2 2 100\n',
    step: '1 1 60\n',
    strands: 'CGTT\nCGTT\n',
    tasks: '1 2 100\n1 2 100\n',
  }
  for (const way of ['plain', 'overflow', 'batch'] as const) {
    const before = await hostJobCount()
    const { comment, ...outcome } = (await runJobs(way, { steps })).steps
    assert.equal(outcome, { code: 0, state: 'COMPLETED', files, errors: '' }, `${way}: ${comment}`)
    assert.equal((await hostJobCount()) - before, way === 'plain' ? 0 : 1, way)
    if (way === 'overflow') assert.match(comment, /^gridnode: ran at south\.example /)
  }
  // [PROXY-2] The job's limits would not suffice for the agent that a proxy starts.
  assert.equal(await runAs('root@north', "find /sys/fs/cgroup -name '*grid1*'"), '')
})

const hog = 'dd if=/dev/zero of=/dev/null bs=200M count=1'
const hungry = {
  script: `echo began >before; ${hog} && echo survived`,
  ignored: `echo began >before; ${hog}; echo "continued after $?"`,
  step: `echo began >before; srun ${hog} && echo survived`,
  ignoredStep: `echo began >before; srun ${hog}; echo "continued after $?"`,
}
const killedAtHost = /^gridnode: job \d+: killed at south\.example: memory limit exceeded\n$/m

t('a job that exceeds its memory runs once, and leaves the files of plain Slurm', async () => {
  const plain = await runJobs('plain', hungry)
  assert.equal(
    Object.values(plain).map(({ state }) => state),
    ['OUT_OF_MEMORY', 'OUT_OF_MEMORY', 'FAILED', 'COMPLETED'],
  )
  const before = await hostJobCount()
  const forwarded = await runJobs('overflow', hungry)
  assert.equal((await hostJobCount()) - before, 4)
  for (const name of ['script', 'ignored'] as const) {
    const { code, state, files, comment, errors } = forwarded[name]
    // A proxy has only an exit code with which to end its job.
    assert.equal([code, state, files], [137, 'FAILED', plain[name].files], name)
    assert.match(comment, /^gridnode: ran at south\.example .*memory limit exceeded$/)
    assert.match(errors, killedAtHost)
  }
  for (const name of ['step', 'ignoredStep'] as const) {
    const { code, state, files, errors } = forwarded[name]
    assert.equal([code, state, files], [plain[name].code, plain[name].state, plain[name].files])
    assert.match(errors, 'srun: error: s1: task 0: Out Of Memory')
  }
})

t("a job is out of memory also if the kernel kills gridnode's own processes", async () => {
  // No process owns this memory, so the kernel kills all that need more.
  const filled = 'echo began >before; head -c 200M /dev/zero >/dev/shm/filled; echo continued'
  const before = await hostJobCount()
  const { code, state, files, errors } = (await runJobs('batch', { filled })).filled
  assert.equal([code > 0, state, files['before']], [true, 'OUT_OF_MEMORY', 'began\n'], errors)
  assert.match(errors, killedAtHost)
  assert.equal((await hostJobCount()) - before, 1)
})

t('[NATIVE-6] a job with a partition at its home returns once, and fails there', async () => {
  const before = await hostJobCount()
  // The home is full until the job has returned.
  await runAs(
    'root@north',
    `sbatch -p main --exclusive -t 30 -o /dev/null --wrap \\
      'until squeue -h -u ada -o %k | grep -q returned; do sleep 5; done'
    until squeue -h -u root -t R | grep -q .; do sleep 1; done`,
  )
  const { ignored } = await runJobs('returning', { ignored: hungry.ignored })
  assert.equal([ignored.code, ignored.state], [1, 'OUT_OF_MEMORY'])
  assert.match(ignored.comment, /returned: .*south\.example.*memory limit exceeded/)
  assert.equal((await hostJobCount()) - before, 1)
})

t('only the task that has exceeded its memory fails, although a job may run several', async () => {
  const script = `[ "$GRIDNODE_TASK_ID" != 0 ] || ${hog}; true`
  const text = await runAs(
    'ada@north',
    `job=$(gridnode submit --quiet --no-share --sites south.example --array 0-1 --cores 3 \\
      --memory 100MiB -- sh -c '${script}') || exit
    gridnode wait $job >&2; gridnode status --json $job`,
  )
  const { taskRows } = JSON.parse(text) as JobDetail
  assert.equal(
    taskRows.map(({ state, reason }) => `${state} ${reason ?? ''}`),
    ['failed memory', 'done '],
  )
})
