// Tests the output of squeue, sacct, scontrol and sinfo, in the form that callers read.

import { assert, suite } from '../../../harness.ts'
import { call, rows } from '../batch/rows.ts'

const t = suite('Slurm commands')

t('a control character in a name is not printed', async (ctx) => {
  const routes = { 'GET /v1/batch': { json: [{ ...rows[0]!, name: 'a\u009b\u202eb' }] } }
  assert.equal((await call(ctx, 'slurm/squeue', ['-h', '-o', '%j'], routes)).out, 'a??b\n')
})

t('squeue prints the fields that Toil requests', async (ctx) => {
  const ran = await call(ctx, 'slurm/squeue', ['-h', '--format', '%i %t %M'])
  assert.equal(ran, {
    code: 0,
    err: '',
    out: `\
1001 PD 0:00
1002 R 1:15
1007_[4-9] PD 0:00
1007_[10] PD 0:00
1007_2 R 1:15
1007_3 CG 1:15
`,
  })
})

t('squeue prints the default format', async (ctx) => {
  const ran = await call(ctx, 'slurm/squeue', ['-j', '1001,1002'])
  assert.equal(
    ran.out,
    `\
             JOBID PARTITION     NAME     USER ST       TIME  NODES NODELIST(REASON)
              1001  gridnode    waits    alice PD       0:00      1 (Resources)
              1002  gridnode     runs    alice  R       1:15      1 b.example
`,
  )
})

t(
  'squeue expands arrays, filters by state, and accepts long option and field names',
  async (ctx) => {
    const each = await call(ctx, 'slurm/squeue', ['-hr', '-t', 'PD', '-o', '%i|%r', '-n', 'many'])
    const reasons = ['4', '5', '6', '7', '8', '9']
      .map((task) => `1007_${task}|Resources\n`)
      .join('')
    assert.equal(each.out, `${reasons}1007_10|JobHeldUser\n`)
    const words = ['--noheader', '-t', 'all', '-o', '%i %t', '-u', 'alice']
    const all = await call(ctx, 'slurm/squeue', words)
    assert.match(all.out, '1003 CD\n1004 F\n1005 CA\n1006 TO\n')
    const long = await call(ctx, 'slurm/squeue', [
      '-h',
      '-O',
      'jobid:6,state:.9,name',
      '-j',
      '1002',
    ])
    assert.equal(long.out, `1002    RUNNING${'runs'.padEnd(20)}\n`)
  },
)

t('squeue filters jobs by account, node and quality of service', async (ctx) => {
  const ids = async (...words: readonly string[]): Promise<string> =>
    (await call(ctx, 'slurm/squeue', ['-h', '-t', 'all', '-o', '%i', ...words])).out
  assert.equal(await ids('-A', 'Physics'), '1003\n')
  assert.equal(await ids('-w', 'c.example', '-n', 'bad,good'), '1004\n')
  assert.equal([await ids('-q', 'high'), await ids('-A', 'chemistry')], ['', ''])
})

t("a task's resource usage is shown if its site measured it", async (ctx) => {
  const fields = 'JobID,TotalCPU,MaxRSS'
  const used = await call(ctx, 'slurm/sacct', ['-nPj', '1003,1004', '-o', fields])
  assert.equal(used.out, '1003|01:01.230|3072K\n1004||\n')
  const pbs = await call(ctx, 'posix/qstat', ['-fx', '1003'])
  assert.match(pbs.out, 'resources_used.cput = 00:01:01\n    resources_used.mem = 3072kb')
  const lsf = await call(ctx, 'lsf/bjobs', ['-noheader', '-o', 'cpu_used:20 max_mem', '1003'])
  assert.match(lsf.out, /^61.2 second\(s\) +3 Mbytes$/m)
})

t(
  'a job id is never truncated to the field width, because a prefix could name another task',
  async (ctx) => {
    const some = ['-h', '-j', '1007']
    const listed = await call(ctx, 'slurm/squeue', [...some, '-t', 'R', '-o', '%.5i %.3t'])
    assert.equal(listed.out, '1007_2   R\n')
    const told = await call(ctx, 'slurm/sacct', ['-n', '-j', '1002', '-o', 'JobID%3,ArrayJobID%2'])
    assert.equal(told.out, '1002 1002 \n')
  },
)

t('squeue reports an unknown job, and rejects unknown fields and options', async (ctx) => {
  const none = await call(ctx, 'slurm/squeue', ['-j', '4711'])
  assert.equal([none.code, none.err], [1, 'slurm_load_jobs error: Invalid job id specified\n'])
  const bad = await call(ctx, 'slurm/squeue', ['-O', 'jobid,frob'])
  assert.equal(bad.code, 1)
  assert.match(bad.err, 'squeue: error: Invalid job format specification: frob')
  const unknown = await call(ctx, 'slurm/squeue', ['--frobnicate'])
  assert.equal(unknown.code, 1)
  assert.match(unknown.err, "squeue: error: unsupported option '--frobnicate'")
})

t(
  "batch commands print the emulated scheduler's version, and their help cites gridnode help compat",
  async (ctx) => {
    const versions = {
      'slurm/sbatch --version': /^slurm 22\.05/,
      'slurm/sinfo -V': /^slurm 22\.05/,
      'posix/qstat --version': /^pbs_version = \S+$/m,
      'torque/qstat --version': /^Version: 6/,
      'grid_engine/qstat -help': /^SGE 8\.1\.9/,
      'lsf/bsub -V': /LSF.* 10\.1/,
      'slurm/squeue --help': /gridnode help compat/,
      'lsf/bjobs -h': /gridnode help compat/,
    }
    for (const [words, expected] of Object.entries(versions)) {
      const [command = '', ...args] = words.split(' ')
      const ran = await call(ctx, command, args)
      assert.equal([ran.code, ran.err], [0, ''], words)
      assert.match(ran.out, expected)
    }
  },
)

t('sacct prints the fields that Toil and Parsl request', async (ctx) => {
  const toil = await call(ctx, 'slurm/sacct', [
    '-n',
    '-j',
    '1001,1002,1003,1004,1005,1006',
    '--format',
    'JobIDRaw,State,ExitCode',
    '-P',
    '-S',
    '1970-01-01',
  ])
  assert.equal(toil, {
    code: 0,
    err: '',
    out: `\
1001|PENDING|0:0
1002|RUNNING|0:0
1003|COMPLETED|0:0
1004|FAILED|7:0
1005|CANCELLED by ${process.getuid?.()}|0:15
1006|TIMEOUT|0:15
`,
  })
  const parsl = await call(ctx, 'slurm/sacct', [
    '-X',
    '--noheader',
    '--format=jobid,state%20',
    '--job',
    '1003,1007',
  ])
  assert.match(parsl.out, /^1003 +COMPLETED \n/)
  assert.match(parsl.out, /\n1007_1 +COMPLETED \n/)
})

t('sacct prints a header and a separator, and marks truncated values with +', async (ctx) => {
  const ran = await call(ctx, 'slurm/sacct', ['-j', '1004', '-o', 'JobID%-6,JobName%2,ExitCode'])
  assert.equal(
    ran.out,
    `\
JobID  J+ ExitCode \n------ -- -------- \n1004   b+      7:0 \n`,
  )
  const tail = await call(ctx, 'slurm/sacct', ['-j', '1004', '-p', '-o', 'JobID,State'])
  assert.equal(tail.out, 'JobID|State|\n1004|FAILED|\n')
})

t('sacct prints the fields that Snakemake 8 requests', async (ctx) => {
  const ran = await call(ctx, 'slurm/sacct', [
    '-X',
    '--parsable2',
    '--clusters',
    'all',
    '--noheader',
    '--format=JobIdRaw,State',
    '--starttime',
    '2026-02-27T00:00',
    '--endtime',
    'now',
    '--name',
    'bad',
  ])
  assert.equal(ran, { code: 0, err: '', out: '1004|FAILED\n' })
})

t('scontrol shows blocks of KEY=VALUE', async (ctx) => {
  const ran = await call(ctx, 'slurm/scontrol', ['show', 'job', '1004'])
  assert.match(ran.out, /^JobId=1004 JobName=bad\n {3}UserId=alice\(/)
  assert.match(ran.out, '   JobState=FAILED Reason=NonZeroExitCode Dependency=(null)\n')
  assert.match(ran.out, ' ExitCode=7:0\n')
  assert.match(ran.out, '   RunTime=00:01:10 TimeLimit=01:30:00 TimeMin=N/A\n')
  const line = await call(ctx, 'slurm/scontrol', ['-o', 'show', 'job', '1003'])
  assert.equal(line.out.split('\n').length, 2)
  const due = await call(ctx, 'slurm/scontrol', ['show', 'job', '1001'])
  assert.match(due.out, / Deadline=2026-03-01T18:00:00\n/)
  const short = await call(ctx, 'slurm/squeue', ['-h', '-j', '1001', '-O', 'deadline'])
  assert.equal(short.out.trim(), '2026-03-01T18:00:00')
  const none = await call(ctx, 'slurm/scontrol', ['show', 'job', '4711'])
  assert.equal(none.code, 1)
  const config = await call(ctx, 'slurm/scontrol', ['show', 'config'])
  assert.match(config.out, 'SchedulerTimeSlice      = 1 sec\n')
})

t('an unsupported command fails with an explanatory message', async (ctx) => {
  const ran = await call(ctx, 'slurm/scontrol', ['update', 'NodeName=n1'])
  assert.equal(ran.code, 1)
  assert.match(ran.err, "scontrol: error: 'update nodename' is not supported by gridnode")
})

t('scontrol accepts every syntax for a job id, and any cluster name', async (ctx) => {
  const ways = [
    'show job 1002',
    'show jobid -dd 1002',
    'show jobid=1002',
    'show job=1002',
    '--cluster=x -o show job 1002',
    '-M x show jobs 1002',
  ]
  for (const words of ways) {
    const ran = await call(ctx, 'slurm/scontrol', words.split(' '))
    assert.equal(
      [words, ran.code, ran.out.slice(0, 25)],
      [words, 0, 'JobId=1002 JobName=runs\n '.replace('\n ', words.includes('-o') ? ' U' : '\n ')],
    )
  }
  assert.match((await call(ctx, 'slurm/scontrol', ['version'])).out, /^slurm 22\.05/)
  const wide = await call(ctx, 'slurm/squeue', ['-M', 'x', '-j', '1002', '-o', '%i'])
  assert.equal(wide.out, 'CLUSTER: x\nJOBID\n1002\n')
  const short = ['--clusters=x', '--noheader', '--format=%i %t', '--job', '1001,1002']
  assert.equal((await call(ctx, 'slurm/squeue', short)).out, '1001 PD\n1002 R\n')
  const profile = ['--cluster', 'x', '-P', '-b', '-j', '1003', '-n']
  assert.equal((await call(ctx, 'slurm/sacct', profile)).out, '1003|COMPLETED|0:0\n')
})

t('squeue supports every format letter, with the headings of Slurm 22.05', async (ctx) => {
  const letters = 'aAbBcCdDeEfFgGhHiIjJkKlLmMnNoOpPqQrRsStTuUvVwWxXyYzZ'
  const format = [...letters].map((letter) => `%${letter}`).join('|')
  const { out } = await call(ctx, 'slurm/squeue', ['-j', '1002', '-o', format])
  assert.equal(
    out.split('\n')[0],
    'ACCOUNT|JOBID|TRES_PER_NODE|EXEC_HOST|MIN_CPUS|CPUS|' +
      'MIN_TMP_DISK|NODES|END_TIME|DEPENDENCY|FEATURES|ARRAY_JOB_ID|GROUP|GROUP|OVER_SUBSCRIBE|' +
      'SOCKETS_PER_NODE|JOBID|CORES_PER_SOCKET|NAME|THREADS_PER_CORE|COMMENT|ARRAY_TASK_ID|' +
      'TIME_LIMIT|TIME_LEFT|MIN_MEMORY|TIME|REQ_NODES|NODELIST|COMMAND|CONTIGUOUS|PRIORITY|' +
      'PARTITION|QOS|PRIORITY|REASON|NODELIST(REASON)||START_TIME|ST|STATE|USER|UID|RESERVATION|' +
      'SUBMIT_TIME|WCKEY|LICENSES|EXC_NODES|CORE_SPEC|NICE|SCHEDNODES|S:C:T|WORK_DIR',
  )
})

t('sacct prints the fields that AiiDA, ReFrame and submitit request', async (ctx) => {
  const names = (await call(ctx, 'slurm/sacct', ['--helpformat'])).out.trim().split(/\s+/)
  const all = await call(ctx, 'slurm/sacct', [
    `--format=${names.join()}`,
    '--parsable',
    '--jobs=1003',
  ])
  assert.equal([all.code, all.out.split('\n')[1]?.split('|').length], [0, names.length + 1])
  const seconds = await call(
    ctx,
    'slurm/sacct',
    ['-S', '2026-02-01', '-P', '-j', '1004', '-o', 'jobid,state,exitcode,end,nodelist'],
    {},
    { env: { SLURM_TIME_FORMAT: '%s' } },
  )
  assert.equal(seconds.out.split('\n')[1], '1004|FAILED|7:0|1772366395|c.example')
  const several = ['-o', 'JobID,State,NodeList', '--parsable2', '-j', '1003', '-j', '1004']
  assert.match(
    (await call(ctx, 'slurm/sacct', several)).out,
    'JobID|State|NodeList\n1003|COMPLETED|b.example\n1004|FAILED|c.example\n',
  )
})
