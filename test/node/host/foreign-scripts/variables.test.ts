// Tests the variables that a script of each scheduler sees, in a real sh that also has the
// variables of another scheduler.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { dialectPreface } from '../../../../node/host/foreign-scripts/variables.ts'
import type { Dialect, JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('scheduler variables and launchers in tasks')

type Variables = Readonly<Record<string, string | undefined>>

/** The environment of an LSF host, with leftover variables of other schedulers. */
const hostVariables = {
  PATH: process.env['PATH'] ?? '/usr/bin:/bin',
  HOME: '/home/x',
  SHELL: '/bin/bash',
  LSB_MCPU_HOSTS: 'n1 2 n2 2 n3 4',
  LSB_JOBID: '7',
  SLURM_ARRAY_TASK_ID: '9',
  SLURM_CONF: '/c',
  PBS_JOBID: '8',
  JOB_ID: '5',
  SGE_ROOT: '/opt/sge',
  SGE_TASK_ID: '4',
  KEPT: 'kept',
}

function run(
  ctx: Context,
  dialect: Dialect,
  more: Partial<JobDocument> = {},
  env: Variables = hostVariables,
): { variables: Variables; directory: string } {
  const directory = ctx.tmp()
  mkdirSync(join(directory, '.gridnode'))
  const document = {
    dialect,
    name: "it's a $job",
    user: 'alice',
    queue: 'long',
    environment: [
      { name: 'KEPT', value: 'kept' },
      { name: 'PBS_OWN', value: '2' },
    ],
    array: 1,
    cores: 8,
    memory_mib: 2_560,
    walltime_seconds: 60,
    chunks: [
      { nodes: 2, cores: 2, memory_mib: 1_024, gpus: 0 },
      { nodes: 1, cores: 4, memory_mib: 512, gpus: 0 },
    ],
    ...more,
  } as unknown as JobDocument
  const preface = dialectPreface({
    document,
    job: '3f2a91c0b7d4',
    tasks: [
      [1, 1],
      [3, 3],
      [5, 5],
    ],
    task: 3,
    home: 'a.example',
    site: 'b.example',
  })
  const write = (name: string, text: string): void =>
    writeFileSync(join(directory, '.gridnode', name), text, { mode: 0o700 })
  write('start', preface ?? '')
  write('script', '#!/bin/sh\n[ "$1" = "an argument" ] && env -0\n')
  const out = execFileSync('./.gridnode/start', ['an argument'], {
    cwd: directory,
    encoding: 'utf8',
    env: { ...env, PBS_OWN: '2' },
  })
  const pairs = out
    .split('\0')
    .filter((line) => line.includes('='))
    .map((line) => {
      const at = line.indexOf('=')
      return [line.slice(0, at), line.slice(at + 1)] as const
    })
  return { variables: Object.fromEntries(pairs), directory }
}

const id = '69452066502612'

t(
  "[VAR-1] [VAR-2] a Slurm script sees its array and nodes, but no other scheduler's variables",
  (ctx) => {
    const { variables, directory } = run(ctx, 'slurm')
    const expected = {
      // The home has sent no numbers.
      SLURM_JOB_ID: `${id}000000003`,
      SLURM_JOB_NAME: "it's a $job",
      SLURM_ARRAY_JOB_ID: id,
      SLURM_ARRAY_TASK_ID: '3',
      SLURM_ARRAY_TASK_COUNT: '3',
      SLURM_ARRAY_TASK_MIN: '1',
      SLURM_ARRAY_TASK_MAX: '5',
      SLURM_ARRAY_TASK_STEP: '2',
      SLURM_JOB_NODELIST: 'n1,n2,n3',
      SLURM_JOB_CPUS_PER_NODE: '2(x2),4',
      SLURM_NNODES: '3',
      SLURM_SUBMIT_DIR: directory,
      SLURM_MEM_PER_NODE: '1024',
      SLURM_NTASKS: undefined,
      SLURM_CONF: '/c',
      KEPT: 'kept',
      PBS_OWN: '2',
      LSB_JOBID: undefined,
      PBS_JOBID: undefined,
      JOB_ID: undefined,
      SGE_TASK_ID: undefined,
      SGE_ROOT: '/opt/sge',
    }
    for (const [name, value] of Object.entries(expected)) {
      assert.equal([name, variables[name]], [name, value])
    }
  },
)

t("[VAR-1] SLURM_JOB_UID and SLURM_JOB_GID are the owner's, and never the host's", (ctx) => {
  const ids = (job: Partial<JobDocument>): unknown[] => {
    const env = { ...hostVariables, SLURM_JOB_UID: '7', SLURM_JOB_GID: '8' }
    const { variables } = run(ctx, 'slurm', job, env)
    return [variables['SLURM_JOB_UID'], variables['SLURM_JOB_GID']]
  }
  assert.equal(ids({ owner_ids: { uid: 9_001, gid: 100 } }), ['9001', '100'])
  assert.equal(ids({}), [undefined, undefined])
})

t('[VAR-1] SLURM_JOB_GPUS lists the GPU indexes that the host allocated', (ctx) => {
  const gpus = (env: Variables): unknown =>
    run(ctx, 'slurm', { gpus: 2, chunks: [] }, env).variables['SLURM_JOB_GPUS']
  assert.equal(gpus({ ...hostVariables, SLURM_JOB_GPUS: '2,3', CUDA_VISIBLE_DEVICES: '0' }), '2,3')
  assert.equal(gpus({ ...hostVariables, CUDA_VISIBLE_DEVICES: '1,4' }), '1,4')
})

t('SLURM_NTASKS is preserved if the job sets it in its environment', (ctx) => {
  const environment = [{ name: 'SLURM_NTASKS', value: '8' }]
  const { variables } = run(
    ctx,
    'slurm',
    { environment, array: 0 },
    { ...hostVariables, SLURM_NTASKS: '8' },
  )
  assert.equal([variables['SLURM_NTASKS'], variables['SLURM_NPROCS']], ['8', '8'])
  assert.equal(variables['SLURM_ARRAY_TASK_ID'], undefined)
})

t('[VAR-3] SLURM_TASKS_PER_NODE has the number of processes on each node', (ctx) => {
  const chunk = { cores: 4, memory_mib: 1, gpus: 0 }
  const perNode = (changes: Partial<JobDocument>, env?: Variables): unknown =>
    run(ctx, 'slurm', changes, env).variables['SLURM_TASKS_PER_NODE']
  const tasks = (value: string) => [{ name: 'SLURM_NTASKS', value }]
  const chunks = [{ ...chunk, nodes: 2 }]
  assert.equal(perNode({ chunks, environment: tasks('8') }), '4(x2)')
  assert.equal(perNode({ chunks, environment: tasks('5') }), '3,2')
  assert.equal(perNode({ chunks, environment: [] }), '1(x2)')
  // Without a configuration, scontrol would look for a controller in the DNS.
  const conf = join(ctx.tmp(), 'slurm.conf')
  writeFileSync(conf, 'ClusterName=test\nSlurmctldHost=localhost\n')
  const slurm = {
    ...hostVariables,
    SLURM_CONF: conf,
    SLURM_JOB_NODELIST: 'n[1-2]',
    SLURM_TASKS_PER_NODE: '5,3',
  }
  assert.equal(
    perNode({ chunks, environment: tasks('8') }, slurm),
    '5,3',
    "Slurm's own distribution is preserved",
  )
})

t('[VAR-3] the node file of PBS Pro and Torque lists each node once per core', (ctx) => {
  const { variables, directory } = run(ctx, 'pbs')
  assert.equal(
    [variables['PBS_JOBID'], variables['PBS_ARRAY_INDEX'], variables['PBS_O_WORKDIR']],
    [`${id}[3]`, '3', directory],
  )
  assert.equal(variables['NCPUS'], '2')
  const nodes = readFileSync(variables['PBS_NODEFILE'] ?? '', 'utf8')
    .trim()
    .split('\n')
  assert.equal(nodes, ['n1', 'n1', 'n2', 'n2', 'n3', 'n3', 'n3', 'n3'])
  const own = run(ctx, 'torque', {
    slots: [
      { nodes: 2, processes: 1 },
      { nodes: 1, processes: 3 },
    ],
  })
  assert.equal(own.variables['PBS_ARRAYID'], '3')
  assert.equal([own.variables['PBS_NP'], own.variables['PBS_NUM_NODES']], ['5', '3'])
})

t('[VAR-3] mpirun starts one process for each slot of a single node', (ctx) => {
  const { variables } = run(
    ctx,
    'pbs',
    { chunks: [{ nodes: 1, cores: 7, memory_mib: 1, gpus: 0 }] },
    { PATH: hostVariables.PATH },
  )
  const env = { ...variables, OMPI_ALLOW_RUN_AS_ROOT: '1', OMPI_ALLOW_RUN_AS_ROOT_CONFIRM: '1' }
  const { stdout, stderr, error } = spawnSync('mpirun.openmpi', ['echo'], { env, encoding: 'utf8' })
  if (error) ctx.skip('needs openmpi-bin')
  assert.equal(stdout, '\n'.repeat(7), stderr)
})

t('[VAR-2] a multi-node PBS script keeps the variables that MPI needs on a PBS host', (ctx) => {
  const env = {
    ...hostVariables,
    PBS_JOBID: '12.head',
    PBS_JOBCOOKIE: 'ab',
    PBS_NODENUM: '0',
    PBS_TASKNUM: '1',
    PBS_MOMPORT: '15003',
    PBS_QUEUE: 'workq',
  }
  const names = ['PBS_JOBID', 'PBS_JOBCOOKIE', 'PBS_MOMPORT', 'PBS_QUEUE']
  const found = (dialect: Dialect, more: Partial<JobDocument>): unknown => {
    const { variables } = run(ctx, dialect, { array: 0, ...more }, env)
    return names.map((name) => variables[name])
  }
  assert.equal(found('pbs', {}), ['12.head', 'ab', '15003', 'long'])
  const one = [{ nodes: 1, cores: 2, memory_mib: 1, gpus: 0 }]
  assert.equal(found('pbs', { chunks: one }), [id, undefined, undefined, 'long'])
  assert.equal(
    found('slurm', {}),
    names.map(() => undefined),
  )
})

t(
  "LSF and Grid Engine scripts see the array index, or their scheduler's value for a non-array job",
  (ctx) => {
    const lsf = run(ctx, 'lsf').variables
    assert.equal(
      [lsf['LSB_JOBID'], lsf['LSB_JOBINDEX'], lsf['LSB_JOBNAME'], lsf['LSB_HOSTS']],
      [id, '3', "it's a $job[3]", 'n1 n1 n2 n2 n3 n3 n3 n3'],
    )
    assert.equal(
      [lsf['LSB_DJOB_NUMPROC'], run(ctx, 'lsf', { array: 0 }).variables['LSB_JOBINDEX']],
      ['8', '0'],
    )
    const ge = run(ctx, 'grid_engine').variables
    assert.equal(
      [ge['JOB_ID'], ge['SGE_TASK_ID'], ge['SGE_TASK_STEPSIZE'], ge['NSLOTS']],
      [id, '3', '2', '8'],
    )
    assert.match(readFileSync(ge['PE_HOSTFILE'] ?? '', 'utf8'), 'n3 4 long@n3 UNDEFINED')
    assert.equal(run(ctx, 'grid_engine', { array: 0 }).variables['SGE_TASK_ID'], 'undefined')
  },
)

interface Ran {
  readonly code: number
  readonly out: string
  readonly err: string
  readonly directory: string
}

/** Runs a Slurm script at a host without Slurm, on one node or on the two nodes of its chunks. */
function slurmTask(
  ctx: Context,
  lines: string,
  more: Partial<JobDocument> = {},
  bin = '/nowhere',
): Ran {
  const directory = ctx.tmp()
  mkdirSync(join(directory, '.gridnode'))
  const document = {
    dialect: 'slurm',
    name: 'j',
    user: 'alice',
    environment: [{ name: 'SLURM_NTASKS', value: '3' }],
    array: 0,
    cores: 3,
    memory_mib: 64,
    walltime_seconds: 60,
    ...more,
  } as unknown as JobDocument
  const facts = {
    document,
    job: '3f2a91c0b7d4',
    tasks: [[0, 0]] as const,
    task: 0,
    home: 'a',
    site: 'b',
  }
  const write = (name: string, text: string): void =>
    writeFileSync(join(directory, '.gridnode', name), text, { mode: 0o700 })
  write('start', dialectPreface(facts) ?? '')
  write('script', `#!/bin/sh\n${lines}\n`)
  const { status, stdout, stderr } = spawnSync('./.gridnode/start', {
    cwd: directory,
    encoding: 'utf8',
    env: {
      PATH: `${bin}:${process.env['PATH']}`,
      HOME: directory,
      SLURM_NTASKS: '3',
      ...(more.chunks && { LSB_MCPU_HOSTS: 'n1 6 n2 6' }),
    },
  })
  return { code: status ?? -1, out: stdout, err: stderr, directory }
}

const lsfTask = (ctx: Context, lines: string, more: Partial<JobDocument> = {}): Ran =>
  slurmTask(ctx, lines, { dialect: 'lsf', cores: 6, ...more })
const pbsTask = (ctx: Context, lines: string, more: Partial<JobDocument> = {}): Ran =>
  slurmTask(ctx, lines, { dialect: 'pbs', cores: 6, ...more })

const sorted = (text: string): string[] => text.trim().split('\n').toSorted()

t('[VAR-2] without Slurm, the mpiexec that srun starts can query its version', (ctx) => {
  const bin = ctx.tmp()
  const mpiexec = '#!/bin/sh\nsrun --version; shift 2; PMI_RANK=1 exec "$@"\n'
  writeFileSync(join(bin, 'mpiexec'), mpiexec, { mode: 0o700 })
  const { out, err } = slurmTask(ctx, 'srun printenv SLURM_PROCID', {}, bin)
  assert.equal([out, err], ['slurm 22.05.0-gridnode\n1\n', ''])
})

t('[VAR-13] without a task count, a step with -c divides the cores', (ctx) => {
  const script = 'echo ${SLURM_NTASKS-none}; srun echo a; srun -c 3 echo b; srun -c 3 -n 1 echo c'
  const outWith = (...names: string[]) => {
    const environment = names.map((name) => ({ name, value: '1' }))
    return slurmTask(ctx, script, { cores: 7, environment }).out.replaceAll('\n', ' ')
  }
  assert.equal(outWith(), 'none a b b c ')
  assert.equal(outWith('SLURM_NTASKS_PER_NODE'), '1 a b c ')
})

t('[VAR-2] without Slurm, srun expands the symbols of file names', (ctx) => {
  const { code, directory } = slurmTask(
    ctx,
    `export SLURM_JOB_ID=12 SLURM_ARRAY_JOB_ID=10 SLURM_ARRAY_TASK_ID=2
srun -n1 -o %A_%3a-%j-%2t%% true && srun -n1 -o %x-%u-%n-%J true`,
  )
  const names = ['.gridnode', '10_002-12-00%', 'j-alice-0-12.1']
  assert.equal([code, readdirSync(directory).toSorted()], [0, names])
})

t(
  '[VAR-2] without Slurm, srun starts SLURM_NTASKS processes in parallel, or as many as -n requests',
  (ctx) => {
    const all = slurmTask(ctx, `srun --mpi=pmix sh -c 'echo $SLURM_PROCID of $SLURM_NTASKS'`)
    assert.equal([all.code, sorted(all.out)], [0, ['0 of 3', '1 of 3', '2 of 3']])
    // Each step waits for the other.
    const both = slurmTask(
      ctx,
      `mkfifo a
srun -n1 --exclusive sh -c 'echo said >a' & srun --ntasks 1 cat a & wait`,
    )
    assert.equal([both.code, both.out], [0, 'said\n'])
    const files = slurmTask(ctx, 'srun -n2 -o out-%t.txt hostname; srun -n 1 sh -c "exit 7"')
    assert.equal(files.code, 7)
    assert.equal(readdirSync(files.directory).toSorted(), ['.gridnode', 'out-0.txt', 'out-1.txt'])
    const programs = slurmTask(
      ctx,
      `echo '# tasks
0,2 echo some %t %o
1 sh -c "echo one"' >list; srun --multi-prog list`,
    )
    assert.equal(sorted(programs.out), ['one', 'some 0 0', 'some 2 0'])
  },
)

t("[VAR-2] without Slurm, scontrol show hostnames lists a job's nodes, one per line", (ctx) => {
  const twoNodes = { chunks: [{ nodes: 2, cores: 6, memory_mib: 0, gpus: 0 }] } as never
  const of = (lines: string, more = {}): string => slurmTask(ctx, lines, more).out
  assert.equal(of('scontrol show hostnames "$SLURM_JOB_NODELIST" | head -n 1', twoNodes), 'n1\n')
  assert.equal(of('scontrol show hostnames', twoNodes), 'n1\nn2\n')
  assert.equal(
    of("scontrol show hostnames 'a,n[08-10,3]x,r[1-2]s[1-2]'"),
    'a\nn08x\nn09x\nn10x\nn3x\nr1s1\nr1s2\nr2s1\nr2s2\n',
  )
  const other = slurmTask(ctx, 'scontrol update job 1')
  assert.equal(
    [other.code, other.err],
    [
      1,
      "scontrol: error: 'update' is not available inside " +
        "a gridnode job, only 'show' and 'requeue'\n",
    ],
  )
})

t(
  "[VAR-4] the walltime warning signal is sent to the script with B:, and otherwise to srun's tasks",
  (ctx) => {
    // The signal becomes due once all possible recipients are running.
    const bin = ctx.tmp()
    const until = (file: string): string => `until [ -e ${file} ]; do /bin/sleep 0.05; done`
    writeFileSync(join(bin, 'sleep'), `#!/bin/sh\n${until('ready')}\n`, { mode: 0o700 })
    const run = (toScript: number): string =>
      slurmTask(
        ctx,
        `trap 'echo script; : >over' USR1
srun -n1 bash -c 'trap "echo step; exit" USR1; : >ready; ${until('over')}' &
wait; wait`,
        {
          walltime_seconds: 61,
          environment: [{ name: 'SLURM_NTASKS', value: '1' }],
          signal: { name: 'USR1', seconds: 60, to_script: toScript },
        },
        bin,
      ).out
    assert.equal([run(1), run(0)], ['script\n', 'step\n'])
  },
)

t(
  "[VAR-4] a Grid Engine job gets no warning signal if its walltime is within the warning's lead time",
  (ctx) => {
    const warned = (seconds: number): boolean => {
      const signal = { name: 'USR2', seconds: 60, to_script: 1 }
      const { directory } = run(ctx, 'grid_engine', { signal, walltime_seconds: seconds })
      return readFileSync(join(directory, '.gridnode', 'start'), 'utf8').includes('kill -s USR2')
    }
    assert.equal([warned(60), warned(61)], [false, true])
  },
)

t('[VAR-2] without Slurm, srun rejects unsupported requests with a message', (ctx) => {
  const chunks = [{ nodes: 2, cores: 2, memory_mib: 1, gpus: 0 }]
  const far = slurmTask(ctx, 'export SLURM_NNODES=2; srun hostname', { chunks })
  assert.equal([far.code, far.out], [1, ''])
  assert.match(far.err, 'srun: error: cannot start tasks on 2 nodes: this host has no Slurm')
  assert.match(slurmTask(ctx, 'srun -n x true').err, "expected a number of tasks, got 'x'")
  assert.match(slurmTask(ctx, 'srun --export=NONE true').err, 'is not supported here')
})

t('[VAR-2] srun forwards a signal to all tasks, and returns their highest exit code', (ctx) => {
  const waits =
    'trap "exit $((4 + SLURM_PROCID))" USR1; : >up$SLURM_PROCID; ' + 'while :; do sleep 0.05; done'
  const ran = slurmTask(
    ctx,
    `srun --mpi=none bash -c '${waits}' &
while [ ! -e up0 ] || [ ! -e up1 ] || [ ! -e up2 ]; do sleep 0.05; done
kill -USR1 $!; wait $!; echo "ended with $?"`,
  )
  assert.equal([ran.out, ran.err], ['ended with 6\n', ''])
})

const twoNodes = { chunks: [{ nodes: 2, cores: 6, memory_mib: 1, gpus: 0 }] }

t('[VAR-2] jsrun maps resource sets to tasks: the requested number, or as many as fit', (ctx) => {
  const say = `sh -c 'echo $PMIX_RANK of $JSM_NAMESPACE_SIZE'`
  const count = (options: string, more = {}): number => {
    const ran = lsfTask(ctx, `jsrun ${options} ${say}`, more)
    const lines = sorted(ran.out)
    assert.equal([ran.code, ran.err, lines[0]], [0, '', `0 of ${lines.length}`])
    return lines.length
  }
  assert.equal(count('-n2 -a 2 -c2 -g0 -bpacked:1 -dpacked -l cpu-cpu'), 4)
  assert.equal(count('--nrs=3 --tasks_per_rs=1 --cpu_per_rs 7 --smpiargs="-gpu" --'), 3)
  assert.equal([count('-c2'), count('-c ALL_CPUS'), count('-p 5'), count('-r 2')], [3, 1, 5, 2])
  // Tasks that fit on the script's own node start, even if the job has more nodes.
  assert.equal([count('-n 2 -c 3', twoNodes), count('-n 1 -r 1', twoNodes)], [2, 1])
  const files = lsfTask(
    ctx,
    `jsrun -n 2 -o out -k err -E A=b sh -c 'echo $A; echo $A >&2'
cat out err; export CUDA_VISIBLE_DEVICES=4,5,6,7
jsrun -n2 -a2 -g2 sh -c 'echo $PMIX_RANK $CUDA_VISIBLE_DEVICES'`,
  )
  assert.equal(sorted(files.out), ['0 4,5', '1 4,5', '2 6,7', '3 6,7', 'b', 'b', 'b', 'b'])
})

t('[VAR-2] aprun starts the requested number of processes, or one per slot of the job', (ctx) => {
  const say = `sh -c 'echo $ALPS_APP_PE $ALPS_APP_DEPTH'`
  const ran = pbsTask(ctx, `aprun -n 2 -N2 -d 3 -cc depth -ss -j1 -e A=b ${say}; aprun ${say}`)
  assert.equal([ran.err, sorted(ran.out)], ['', ['0 1', '0 3', '1 3']])
  assert.equal(sorted(pbsTask(ctx, `aprun -B ${say}`).out).length, 6)
  assert.equal(sorted(pbsTask(ctx, `aprun --pes=4 -- ${say}`, twoNodes).out).length, 4)
})

t('[VAR-2] jsrun and aprun reject unsupported requests with a message', (ctx) => {
  const cases = [
    [
      lsfTask(ctx, 'jsrun -n 4 -r 2 true', twoNodes),
      'jsrun: error: cannot start tasks on 2 nodes: this host has no jsrun',
    ],
    [lsfTask(ctx, 'jsrun --erf_input=file true'), '--erf_input is not supported here'],
    [lsfTask(ctx, 'jsrun -n x true'), "expected a number, got 'x'"],
    [pbsTask(ctx, 'aprun -n 8 -N 4 true', twoNodes), 'cannot start tasks on 2 nodes'],
    [pbsTask(ctx, 'aprun -n 1 true : -n 1 true'), 'multiple programs'],
    [pbsTask(ctx, 'aprun -n 2'), 'no command given'],
  ] as const
  for (const [ran, words] of cases) {
    assert.equal(ran.code, 1)
    assert.match(ran.err, words)
  }
})

t(
  "[VAR-2] if the host has the real launcher, it is run with the host scheduler's variables",
  (ctx) => {
    const bin = ctx.tmp()
    writeFileSync(join(bin, 'jsrun'), '#!/bin/sh\necho real $LSB_JOBID $*\n', { mode: 0o700 })
    const { directory } = run(ctx, 'lsf', {}, { ...hostVariables, PATH: `${bin}:/usr/bin:/bin` })
    const own = join(directory, '.gridnode/bin/jsrun')
    assert.equal(execFileSync(own, ['-n', '2', 'x'], { encoding: 'utf8' }), 'real 7 -n 2 x\n')
  },
)

t('[VAR-2] jsrun keeps the output of an earlier step in a file with a pattern', (ctx) => {
  const script = 'jsrun -n 1 -o out.%p echo a; jsrun -n 1 -o out.%p echo b; sort out.*'
  assert.equal(lsfTask(ctx, script).out, 'a\nb\n')
})

t('[VAR-2] jsrun truncates a plain file beside one with a pattern', (ctx) => {
  const script = `echo old >res; jsrun -n 1 -o res -k err.%A echo new
cat res "err.$LSB_JOBID" 2>&1`
  assert.equal(lsfTask(ctx, script).out, 'new\n')
})
