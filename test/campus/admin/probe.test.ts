// Tests `gridnode admin probe` on a real Slurm, with job accounts and nodes that differ from the
// head node.

import { readdirSync } from 'node:fs'
import type { ProbeResponse } from '../../../protocol/api/health.ts'
import { assert, eventually, invariant, suite } from '../../harness.ts'
import { openCampus, type CampusSite } from '../campus.ts'

const t = suite('campus: admin probe')
let slurm: CampusSite

const routes = [
  '{ gpus_min = 1, queue = "gpu" }',
  '{ nodes_min = 2, queue = "main" }',
  '{ walltime_max = "3h", queue = "first" }',
  '{ queue = "second", memory = "core" }',
]

t.before(async (ctx) => {
  const campus = await openCampus(ctx, {
    sites: {
      slurm: {
        slurm: {
          nodes: [
            { name: 'n1', cpus: 4, gpus: 1 },
            { name: 'n2', cpus: 4 },
          ],
          partitions: ['gpu Nodes=n1', 'first Nodes=n1', 'second Nodes=n2'].map(
            (one) => `PartitionName=${one} MaxTime=1-0 State=UP`,
          ),
        },
        set: {
          'scheduler.poll_interval': '"2s"',
          'scheduler.routes': `[${routes.join(', ')}]`,
          'price.cheap.queue': '"first"',
          'price.cheap.cores_min': '4',
          'price.cheap.core_hour': '"0.5 cr"',
        },
      },
    },
  })
  slurm = campus.site('slurm')
  const listGpus = `#!/bin/sh\n[ "$(uname -n)" != n1 ] || echo 'GPU 0: Simulated (UUID: 0)'\n`
  slurm.user('root').write('/usr/local/bin/nvidia-smi', listGpus)
})

async function probe(site: CampusSite, options = '--job-account gridjob1') {
  const { code, out, err } = await site
    .user('gridnode')
    .attempt(`gridnode admin probe --json ${options}`)
  assert.ok(out !== '', err)
  const { state, jobs } = JSON.parse(out) as ProbeResponse
  const problems = jobs.flatMap(({ name, checks }) =>
    checks
      .filter(({ result }) => result === 'problem')
      .map(({ check, text, todo }) => `${name}: ${check}: ${text} → ${todo}`),
  )
  return { code, state, jobs, problems }
}

async function requireClean(): Promise<void> {
  const root = slurm.user('root')
  await eventually(async () => (await root.run('squeue -h')) === '')
  await eventually(() => !root.exists('/srv/gridnode/probe-jobs'))
  const left = readdirSync(root.path('/shared/gridnode')).filter((name) =>
    /^[0-9a-f]{16}/.test(name),
  )
  assert.equal(left, [])
}

/** Runs a script in the mount namespace of a node. */
const onNode = (node: string, script: string): Promise<string> =>
  slurm.user('root').run(`nsenter -m -t $(pgrep -of "slurmd.* -N ${node}") sh -ec "$SCRIPT"`, {
    env: { SCRIPT: script },
  })

t('one job takes each route, price queue and job account, and nothing remains', async () => {
  const { code, jobs, problems } = await probe(slurm, '')
  assert.equal([code, problems], [0, []])
  assert.equal(
    jobs.map(({ name, request, account }) => `${name}: ${request} as ${account}`).slice(0, 5),
    [
      'route 1 (gpu): 1 core, 256 MiB, 1 GPU, 15m as gridjob1',
      'route 2 (main): 2 nodes, 2 cores, 512 MiB, 15m as gridjob1',
      'route 3 (first): 1 core, 256 MiB, 15m as gridjob1',
      'route 4 (second): 1 core, 256 MiB, 3h1m as gridjob1',
      'price queue first: 1 core, 256 MiB, 15m as gridjob1',
    ],
  )
  assert.equal(
    jobs.slice(2, 4).map(({ node }) => node),
    ['n1', 'n2'],
  )
  for (const { name, account, checks } of jobs.slice(-3)) {
    assert.equal(name, `account ${account}`)
    assert.ok(checks.some(({ text }) => text === `runs as ${account}`))
  }
  assert.match(await slurm.user('root').run(`scontrol show job ${jobs[0]!.localId}`), /gres.gpu.1/)
  assert.ok(jobs[0]!.checks.some(({ text }) => text === 'sees Simulated'))
  await requireClean()
  assert.ok(!(await slurm.user('gridnode').run('gridnode admin guests')).includes('stray'))
})

t('only administrators can probe, and only with job accounts', async () => {
  const asUser = await slurm.user('ada').attempt('gridnode admin probe')
  const other = await slurm.user('gridnode').attempt('gridnode admin probe --job-account ada')
  invariant(() => assert.equal([asUser.code, other.code], [1, 1]))
  assert.match(other.err, /accounts\.map does not lead to ada/)
})

t('what a node lacks is reported for its route, with the setting, also by health', async () => {
  slurm
    .user('root')
    .write('/opt/broken/bwrap', '#!/bin/sh\necho "bwrap: no namespace" >&2; exit 1\n')
  slurm.user('root').write('/opt/broken/date', '#!/bin/sh\necho 1000000000\n')
  const mounts = '/usr/bin/bwrap /usr/bin/date /usr/bin/perl /usr/bin/xargs'
  await onNode(
    'n2',
    `for name in bwrap date; do mount --bind /opt/broken/$name /usr/bin/$name; done
    for name in perl xargs; do mount --bind /dev/null /usr/bin/$name; done
    mount -t tmpfs none /apps`,
  )
  const { code, state, problems } = await probe(slurm)
  await onNode('n2', `umount ${mounts} /apps`)
  assert.equal([code, state], [1, 'failed'])
  const text = problems.filter((one) => !one.startsWith('route 2')).join('\n')
  assert.equal(text.match(/^(?!route 4).*/gm), null)
  for (const expected of [
    /programs: the job script needs xargs/,
    /bubblewrap: bubblewrap fails: bwrap: no namespace.* → .*set scheduler\.bubblewrap = false/,
    /platform: .* lacks perl → set platform\.programs = \[/,
    /modules: .* → .*platform\.modules_file/,
    /clock: the node's clock is at least .* behind/,
  ])
    assert.match(text, expected)
  const health = await slurm.user('gridnode').attempt('gridnode health')
  assert.match(health.out, /warning probe[^]*gridnode\s+admin\s+probe/)
})

t('a jobs directory that a node lacks, or mounts read-only, fails its route', async () => {
  await onNode('n1', 'mount -t tmpfs none /shared/gridnode')
  await onNode('n2', 'mount --bind -o ro /shared/gridnode /shared/gridnode')
  const { problems } = await probe(slurm)
  for (const node of ['n1', 'n2']) await onNode(node, 'umount /shared/gridnode')
  for (const route of ['route 3', 'route 4']) {
    assert.match(
      problems.filter((one) => one.startsWith(route)).join('\n'),
      /: directory: the job wrote nothing .* → set staging\.jobs/,
    )
  }
  await requireClean()
})

t("a rejected job has the scheduler's message", async () => {
  const root = slurm.user('root')
  await root.run('scontrol update PartitionName=second AllowGroups=ada')
  const { code, problems } = await probe(slurm)
  await root.run('scontrol update PartitionName=second AllowGroups=ALL')
  assert.equal(code, 1)
  assert.match(
    problems.join('\n'),
    /^route 4 .*: submission: the scheduler rejects the job: .*group/im,
  )
  await requireClean()
})

t('a job that is still queued has not failed, and is cancelled even after a crash', async () => {
  const [root, admin] = [slurm.user('root'), slurm.user('gridnode')]
  const blocker = await slurm
    .user('ada')
    .run('sbatch --parsable -w n2 -c 4 -t 60 --wrap "sleep 3600"')
  const { code, out } = await admin.attempt(
    'gridnode admin probe --timeout 5s --job-account gridjob1',
  )
  assert.equal(code, 124, out)
  assert.match(out, /^INCOMPLETE: [^]*^still queued +route 4 \(second\)/m)
  const queued = (): Promise<string> => root.run('squeue -h -u gridjob1')
  await eventually(async () => (await queued()) === '')

  const abandoned = admin.attempt('gridnode admin probe --job-account gridjob1')
  await eventually(async () => (await queued()).includes('second'))
  assert.match((await admin.attempt('gridnode admin probe')).err, /another probe is running/)
  await slurm.stop('KILL')
  await slurm.start()
  assert.ok((await abandoned).code !== 0)
  await eventually(async () => (await queued()) === '')
  await root.run(`scancel ${blocker}`)
  await requireClean()
})
