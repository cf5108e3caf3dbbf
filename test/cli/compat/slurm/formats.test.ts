// Tests the formats, environment variables, times and host lists of the Slurm commands.

import { instantOf } from '../../../../cli/compat/slurm/times.ts'
import type { BatchRow } from '../../../../protocol/api/batch.ts'
import { assert, suite } from '../../../harness.ts'
import { offerRows } from '../../fixtures.ts'
import { call, rows } from '../batch/rows.ts'

const t = suite('output formats of Slurm commands')

t('squeue -O supports every documented field, and field suffixes', async (ctx) => {
  const names =
    'Account AccrueTime admin_comment AllocNodes AllocSID ArrayJobID ArrayTaskID ' +
    'AssocID BatchFlag BatchHost BoardsPerNode BurstBuffer BurstBufferState Cluster ' +
    'ClusterFeature Command Comment Contiguous Container Cores CoreSpec cpus-per-task ' +
    'cpus-per-tres Deadline DelayBoot Dependency DerivedEC EligibleTime EndTime exit_code ' +
    'Feature GroupID GroupName HetJobID HetJobIDSet HetJobOffset JobArrayID JobID LastSchedEval ' +
    'Licenses MaxCPUs MaxNodes MCSLabel mem-per-tres MinCpus MinMemory MinTime MinTmpDisk Name ' +
    'Network Nice NodeList NTPerBoard NTPerCore NTPerNode NTPerSocket NumCPUs NumNodes NumTasks ' +
    'Origin OriginRaw OverSubscribe Partition PendingTime PreemptTime Prefer Priority ' +
    'PriorityLong Profile QOS Reason ReasonList Reboot ReqNodes ReqSwitch Requeue Reservation ' +
    'ResizeTime RestartCnt SCT SelectJobInfo SiblingsActive SiblingsActiveRaw SiblingsViable ' +
    'SiblingsViableRaw Sockets SPerBoard SchedNodes StartTime State StateCompact STDERR STDIN ' +
    'STDOUT SubmitTime system_comment Threads TimeLeft TimeLimit TimeUsed tres-alloc tres-bind ' +
    'tres-freq tres-per-job tres-per-node tres-per-socket tres-per-task UserID UserName ' +
    'Wait4Switch WCKey WorkDir'
  const format = names
    .split(' ')
    .map((name) => `${name}:|`)
    .join(',')
  const all = await call(ctx, 'slurm/squeue', ['-j', '1002', '-O', format])
  assert.equal([all.code, all.err], [0, ''])
  assert.equal(
    all.out.split('\n').map((line) => line.split('|').length),
    [names.split(' ').length + 1, names.split(' ').length + 1, 1],
  )
  const some = ['-h', '-j', '1002', '-O', 'JobID:|,State:10|,NumTasks:.3']
  assert.equal((await call(ctx, 'slurm/squeue', some)).out, '1002|RUNNING   |  1\n')
})

t(
  'SQUEUE_* and SACCT_* environment variables apply unless an option overrides them',
  async (ctx) => {
    const env = {
      SQUEUE_FORMAT: '%i',
      SQUEUE_STATES: 'RUNNING',
      SACCT_FORMAT: 'jobid,exit',
      SQUEUE_SORT: '-i',
    }
    const squeue = async (...args: readonly string[]): Promise<string> =>
      (await call(ctx, 'slurm/squeue', args, {}, { env })).out
    assert.equal(await squeue('-h'), '1007_2\n1002\n')
    assert.equal(
      await squeue('-h', '-t', 'PD', '-o', '%i %t', '-S', 'i'),
      '1001 PD\n1007_[4-9] PD\n1007_[10] PD\n',
    )
    const sacct = await call(ctx, 'slurm/sacct', ['-nPj', '1004'], {}, { env })
    assert.equal(sacct.out, '1004|7:0\n')
  },
)

t('sacct accepts abbreviated fields, and prints signals and states as Slurm does', async (ctx) => {
  const killed = rows.map((row) =>
    row.job !== '0000000003ec'
      ? row
      : { ...row, taskRows: row.taskRows.map((task) => ({ ...task, exitCode: 137 })) },
  )
  const route = { 'GET /v1/batch': { json: killed } }
  const words = ['-nPj', '1004,1007_3', '-o', 'jobidr,exit%10,stat']
  assert.equal(
    (await call(ctx, 'slurm/sacct', words, route)).out,
    '1004|0:9|FAILED\n1007000000003|0:0|RUNNING\n',
  )
  const account = await call(ctx, 'slurm/sacct', ['-nXj', '1004', '-o', 'Account%256'])
  assert.equal(account.out.trim(), '')
})

t('squeue and sacct print JSON', async (ctx) => {
  const squeue = await call(ctx, 'slurm/squeue', ['--json', '-j', '1002'])
  const [job] = (JSON.parse(squeue.out) as { jobs: Record<string, unknown>[] }).jobs
  assert.equal(
    [job?.['job_id'], job?.['job_state'], job?.['nodes'], job?.['time_limit']],
    [1_002, 'RUNNING', 'b.example', 90],
  )
  const sacct = await call(ctx, 'slurm/sacct', ['--json', '-j', '1004'])
  const [row] = (JSON.parse(sacct.out) as { jobs: Record<string, unknown>[] }).jobs
  assert.equal(
    [row?.['state'], row?.['exit_code']],
    [
      { current: 'FAILED', reason: 'NonZeroExitCode' },
      { status: 'ERROR', return_code: 7 },
    ],
  )
})

t('squeue shows why a job is pending with the matching Slurm reason', async (ctx) => {
  const reason = async (over: Partial<BatchRow>): Promise<string> => {
    const route = { 'GET /v1/batch': { json: [{ ...rows[0]!, ...over }] } }
    return (await call(ctx, 'slurm/squeue', ['-h', '-o', '%r'], route)).out.trim()
  }
  assert.equal(await reason({ wait: { reason: 'task_limit' } }), 'JobArrayTaskLimit')
  const parked = { waiting: '', parked: '0' }
  assert.equal(await reason({ ...parked, parkedWait: { reason: 'begin_time' } }), 'BeginTime')
  assert.equal(await reason(parked), 'Dependency')
})

t('scontrol expands and compresses host lists', async (ctx) => {
  const show = async (...words: readonly string[]): Promise<string> =>
    (
      await call(
        ctx,
        'slurm/scontrol',
        ['show', ...words],
        {},
        { env: { SLURM_JOB_NODELIST: 'n[1-2]' } },
      )
    ).out
  assert.equal(await show('hostnames', 'n[1-3]'), 'n1\nn2\nn3\n')
  assert.equal(await show('hostnames', 'a,b[08-10]-x,c'), 'a\nb08-x\nb09-x\nb10-x\nc\n')
  assert.equal(await show('hostnames'), 'n1\nn2\n')
  assert.equal(await show('hostlist', 'n1,n2,n4,m'), 'n[1-2,4],m\n')
  assert.equal(await show('hostlist', 'tux2,tux1,tux2'), 'tux[2,1-2]\n')
  assert.equal(await show('hostlistsorted', 'b10,b9,a'), 'a,b[9-10]\n')
  const bad = await call(ctx, 'slurm/scontrol', ['show', 'hostnames', 'n[3-1]'])
  assert.equal([bad.code, bad.out], [1, ''])
})

t('sinfo supports -O fields, the -s summary and the numeric field %p', async (ctx) => {
  const sinfo = async (...args: readonly string[]): Promise<string> =>
    (await call(ctx, 'slurm/sinfo', args, { 'GET /v1/offers': { json: offerRows } })).out
  assert.equal((await sinfo('-h', '-o', '%p')).split('\n')[0], '1')
  assert.match(await sinfo('-O', 'partition,nodes:.6'), /^PARTITION {12}NODES\ngridnode\* {16}2\n/)
  assert.match(await sinfo('-s'), /^PARTITION AVAIL  TIMELIMIT   NODES\(A\/I\/O\/T\) NODELIST\n/)
})

t("sshare and sacctmgr list the caller's projects, if there are any", async (ctx) => {
  const listed = async (command: string, words: string, projects?: readonly string[]) => {
    const value = { user: 'alice', site: 'a.example', keys: [], allowances: [], projects }
    return call(ctx, `slurm/${command}`, words.split(' '), {
      'POST /v1/ask': { json: { kind: 'value', value } },
    })
  }
  const snakemake = '-n -s list user alice format=account%256'
  const silent = { code: 0, out: '', err: '' }
  assert.equal(await listed('sshare', '-U --format Account --noheader'), silent)
  assert.equal(await listed('sacctmgr', snakemake), silent)
  const projects = ['TG-ABC123', 'climate']
  assert.equal((await listed('sacctmgr', snakemake, projects)).out.trim().split(/\s+/), [
    'climate',
    'tg-abc123',
  ])
  assert.equal(
    (await listed('sshare', '-U -P -o Acc,User -A Climate', projects)).out,
    'Acc|User\nclimate|alice\n',
  )
  assert.equal(await listed('sacctmgr', '-nP show assoc where user=bob', projects), {
    code: 0,
    out: '',
    err: 'sacctmgr: warning: only your own accounts are listed\n',
  })
})

t('sacct accepts every time format', () => {
  const now = Date.UTC(2026, 2, 10, 15, 0)
  const at = (text: string): string => new Date(instantOf(text, 0, now)).toISOString().slice(0, 16)
  const forms = {
    '10:00': '2026-03-10T10:00',
    '1:30PM': '2026-03-10T13:30',
    '12/01': '2026-12-01T00:00',
    '12/01/25-08:15': '2025-12-01T08:15',
    '0301': '2026-03-01T00:00',
    '03.01.25': '2025-03-01T00:00',
    '2026-02-01T09:30:10': '2026-02-01T09:30',
    noon: '2026-03-10T12:00',
    'now-2days': '2026-03-08T15:00',
    'now+1hour': '2026-03-10T16:00',
    now: '2026-03-10T15:00',
  }
  assert.equal(Object.keys(forms).map(at), Object.values(forms))
  for (const bad of ['25:00', '13/40', 'yesterdayish', '2026-02-31']) {
    assert.throws(() => at(bad), /Invalid time specification/)
  }
})
