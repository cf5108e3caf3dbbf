// Runs complete jobs in a federation of three real schedulers: Slurm, Grid Engine and Kubernetes.
// The user is at the Slurm site. GRIDNODE_TEST_TRANSCRIPT names a file for the transcript of the
// first test.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { OfferRow } from '../../protocol/api/jobs.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { follow, place } from '../e2e/batch-place.ts'
import { gridnodeAs, type Ran } from '../e2e/command.ts'
import {
  verifyLedgers,
  ended,
  waitForLinks,
  openFederation,
  settled,
  untilJob,
  type Federation,
} from '../e2e/federation.ts'
import { startForward } from '../e2e/remote/forwarding.ts'
import { program } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { transcribe } from '../manual/terminal.ts'
import { busyboxRoot, startRegistry, type Registry } from '../real/data/registry.ts'
import { runProgram } from '../real/data/service.ts'
import { gridEngineMissing, startGridEngine } from '../real/grid-engine-cluster.ts'
import {
  kubernetesBin,
  startKubernetes,
  type KubernetesCluster,
} from '../real/kubernetes/cluster.ts'
import { images } from '../real/kubernetes/images.ts'
import { slurmMissing, startSlurmCluster } from '../real/slurm-cluster.ts'
import { auditExports } from '../verifiers/audit-exports.ts'

const t = suite('a site with Kubernetes')
const [slurmSite, gridEngineSite, podSite] = ['slurm.example', 'sge.example', 'k8s.example']
let federation: Federation
let cluster: KubernetesCluster
let registry: Registry
/** The daemon can reach this registry, but the node cannot. */
let hiddenRegistry: Registry
let folder = ''

t.before(async (ctx) => {
  const missing = [...slurmMissing(), ...gridEngineMissing()]
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}`)
  cluster = await startKubernetes(ctx)
  const slurm = await startSlurmCluster(ctx.tmp())
  ctx.after(() => slurm.stop())
  const gridEngine = await startGridEngine(ctx.tmp())
  ctx.after(() => gridEngine.stop())
  registry = await startRegistry(ctx)
  hiddenRegistry = await startRegistry(ctx)
  await cluster.expose(Number(new URL(registry.origin).port))
  folder = ctx.tmp()
  const dataset = join(cluster.volumeDirectory, 'genomes')
  mkdirSync(dataset, { mode: 0o755 })
  writeFileSync(join(dataset, 'yeast'), 'ACGT\n', { mode: 0o644 })
  const toml = (keys: Record<string, unknown>): Record<string, string> =>
    Object.fromEntries(Object.entries(keys).map(([key, value]) => [key, JSON.stringify(value)]))
  const { SGE_ROOT: root, SGE_CELL: cell, SGE_QMASTER_PORT, SGE_EXECD_PORT } = gridEngine.env
  const [qmasterPort, execdPort] = [Number(SGE_QMASTER_PORT), Number(SGE_EXECD_PORT)]
  federation = await openFederation(ctx, {
    sites: [
      { name: slurmSite, scheduler: 'slurm', set: toml({ 'scheduler.conf': slurm.confPath }) },
      {
        name: gridEngineSite,
        scheduler: 'grid-engine',
        set: toml({
          'scheduler.bin': gridEngine.programs,
          'scheduler.root': root,
          'scheduler.cell': cell,
          'scheduler.qmaster_port': qmasterPort,
          'scheduler.execd_port': execdPort,
        }),
      },
      {
        name: podSite,
        scheduler: 'kubernetes',
        set: toml({
          'scheduler.bin': kubernetesBin,
          'scheduler.conf': cluster.kubeconfig,
          'scheduler.image': images.debian,
          'scheduler.volume_path': cluster.volumeDirectory,
          'scheduler.start_timeout': '1s',
          'scheduler.poll_interval': '2s',
          'staging.jobs': join(cluster.volumeDirectory, 'jobs'),
          'accounts.shared': false,
          'data.allow': [registry.origin, hiddenRegistry.origin],
          'dataset.genomes.path': dataset,
          'dataset.elsewhere.path': folder,
        }),
      },
    ],
  })
})

const home = () => federation.site(slurmSite)
const attempt = (...words: string[]): Promise<Ran> =>
  gridnodeAs(home(), words, { user: 'ada', folder })

async function gridnode(...words: string[]): Promise<string> {
  const { code, out, err } = await attempt(...words)
  assert.equal(code, 0, `gridnode ${words.join(' ')}: ${err}${out}`)
  return out
}

async function submit(script: string, ...options: string[]): Promise<string> {
  const limits = ['--sites', podSite, '--walltime=10m', '--memory=64MiB', '--budget=2000']
  return (
    await gridnode('submit', '--quiet', ...limits, ...options, '--', 'sh', '-c', script)
  ).trim()
}

const running = (job: string) => untilJob(home(), job, ({ tasks }) => tasks.running === 1)
const untilGo = 'until [ -e go ]; do sleep 0.2; done'

t('an array runs across Slurm, Grid Engine and Kubernetes, and the ledgers verify', async () => {
  const shown = async (...words: string[]): Promise<string> => {
    const out = await gridnode(...words)
    transcribe(`$ gridnode ${words.map(shellWord).join(' ')}\n${out}\n`)
    return out
  }
  const script = `#!/bin/bash
#SBATCH --job-name=spread --array=1-12 --time=5 --mem=64M
sleep 20
echo "task $SLURM_ARRAY_TASK_ID ran at $SLURM_CLUSTER_NAME on $(hostname)"
`
  writeFileSync(join(folder, 'spread.sh'), script)
  transcribe(`$ cat spread.sh\n${script}\n`)
  await eventually(async () => {
    const offers = await home().client.get<OfferRow[]>('/v1/offers')
    return offers.every(({ coresFree }) => coresFree === 4)
  })
  await shown('offers')
  const job = (await shown('submit', '--quiet', '--budget=5000', 'spread.sh')).trim()
  const { state, tasks, sites } = await ended(home(), job)
  assert.equal([state, tasks.done], ['done', 12])
  assert.equal(sites.toSorted(), [podSite, gridEngineSite, slurmSite])
  await settled(federation)
  await shown('status', job)
  assert.equal((await shown('logs', job)).match(/task \d+ ran at/g)?.length, 12)
  for (const site of [podSite, gridEngineSite]) {
    assert.match(await shown('invoice', site), new RegExp(site))
  }
  await verifyLedgers(federation)
  const out = await auditExports(federation.sites, join(folder, 'ledgers'))
  transcribe(`$ gridnode audit verify ledgers\n${out}`)
  assert.match(out, /Verified: 3 ledgers/)
})

t(
  "the site's offer describes the pods' environment, and omits the daemon machine's kernel and CPU model",
  async () => {
    const offers = await home().client.get<OfferRow[]>('/v1/offers')
    const { scheduler } = offers.find(({ site }) => site === podSite)!
    assert.equal(scheduler, 'kubernetes')
    const shown = await gridnode('offers', podSite)
    assert.match(shown, /sandbox +pod[^]*genomes|genomes[^]*sandbox +pod/)
    assert.notMatch(shown, /kernel|cpu_model|software|elsewhere|no_guests/)
  },
)

t('an unmodified #SBATCH script runs from sbatch, in its directory, and is billed', async () => {
  const at = place(folder, 'batch', { node: home().directory, flavour: 'slurm' })
  writeFileSync(join(at.directory, 'input.txt'), 'one two three\n')
  writeFileSync(
    join(at.directory, 'job.sh'),
    `#!/bin/bash
#SBATCH --job-name=count --ntasks=2 --time=5 --mem=128M --output=count.out
cd ${at.directory}
echo "$SLURM_JOB_NAME at $SLURM_CLUSTER_NAME in $SLURM_SUBMIT_DIR"
srun bash -c 'echo "rank $SLURM_PROCID"' | sort
scontrol show hostnames | wc -l
wc -w <input.txt >words.txt
`,
  )
  // Only the Kubernetes site can show the directory at its path.
  const { code, err } = await follow({ ...at, env: { ...at.env, LC_ALL: 'C' } }, [
    'sbatch',
    '--wait',
    'job.sh',
  ])
  assert.equal(code, 0, err)
  const file = (name: string): string => readFileSync(join(at.directory, name), 'utf8')
  assert.equal(file('count.out'), `count at ${podSite} in ${at.directory}\nrank 0\nrank 1\n1\n`)
  assert.equal(file('words.txt'), '3\n')
  await verifyLedgers(federation)
  assert.match(await gridnode('balance', podSite), /owe/)
})

t(
  '[IMAGE-6] a job runs the image digest resolved at submission, and port forwarding works without bash',
  async (ctx) => {
    const root = busyboxRoot(ctx, { 'www/index.html': 'first\n' })
    const image = registry.push(root, 'lab/web:1', { FLAVOR: 'mint' })
    const script = 'echo $FLAVOR; exec httpd -f -p 127.0.0.1:8080 -h /www'
    const job = await submit(script, '--hold', '--image', image)
    registry.push(busyboxRoot(ctx, { 'www/index.html': 'second\n' }), 'lab/web:1')
    await gridnode('release', job)
    await running(job)
    assert.equal(await fetchThrough(ctx, job, 8080), 'first\n')
    await eventually(async () => (await gridnode('logs', job)) === 'mint\n')
    assert.ok(
      !existsSync(join(cluster.volumeDirectory, 'jobs/cache/images')),
      'nothing is unpacked',
    )
    await gridnode('cancel', job)
    assert.equal((await ended(home(), job)).state, 'cancelled')
    await eventually(async () => (await cluster.kubectl(['get', 'jobs,pods', '-o', 'name'])) === '')
  },
)

async function fetchThrough(
  ctx: Parameters<typeof startForward>[0],
  job: string,
  port: number,
): Promise<string> {
  const env = { GRIDNODE_USER: 'ada', GRIDNODE_USER_KEY: join(folder, 'ada') }
  const forward = startForward(ctx, program, ['--dir', home().directory, job, `0:${port}`], env)
  const url = `http://127.0.0.1:${await forward.port()}/`
  const text = await eventually(async () => (await fetch(url)).text())
  forward.interrupt()
  return text
}

t('[IMAGE-6] a job that a pod cannot run is declined, and `why` gives the reason', async (ctx) => {
  const file = join(folder, 'image.sqfs')
  runProgram(ctx, 'mksquashfs', [busyboxRoot(ctx), file, '-quiet'])
  const declined = async (...options: string[]): Promise<string> => {
    const { out, err } = await attempt(
      'submit',
      '--quiet',
      '--sites',
      podSite,
      ...options,
      '--',
      'true',
    )
    if (out === '') return err
    const why = await gridnode('why', out.trim())
    await gridnode('cancel', out.trim())
    return why
  }
  assert.match(
    await declined('--image', file),
    /only public docker:\/\/ images, not an image\s+file/,
  )
  assert.match(await declined('--nodes', '2'), /node/)
  assert.match(await declined('--in', 'data:elsewhere'), /has no data set\s+elsewhere/)
})

t('a task reads a URL and a data set, and cannot change them', async (ctx) => {
  registry.push(busyboxRoot(ctx), 'lab/tags:1')
  const blob = /\/v2\/lab\/tags\/blobs\/sha256:[0-9a-f]{64}/.exec(registry.log())![0]
  const script = 'cat genomes/yeast; sha256sum <blob | cut -c-64; ! touch genomes/new'
  const job = await submit(
    script,
    '--in',
    'data:genomes',
    '--in',
    `${registry.origin}${blob},name=blob`,
  )
  assert.equal((await ended(home(), job)).state, 'done')
  assert.equal(await gridnode('logs', job), `ACGT\n${blob.slice(-64)}\n`)
})

t('logs -f, exec and forward work on a task that survived a daemon restart', async (ctx) => {
  const job = await submit(`echo served >index.html; httpd -p 8080; echo one; ${untilGo}; echo two`)
  await running(job)
  await federation.site(podSite).kill()
  await federation.site(podSite).start()
  await waitForLinks(federation)
  const followed = gridnode('logs', '--follow', job)
  assert.equal(await fetchThrough(ctx, job, 8080), 'served\n')
  const inside = await attempt('exec', job, '--', 'sh', '-c', 'echo $GRIDNODE_JOB_ID; pwd; exit 3')
  assert.equal([inside.code, inside.out], [3, `${job}\n/gridnode/task\n`])
  const typing = { user: 'ada', folder, input: 'typed\n' }
  assert.equal((await gridnodeAs(home(), ['exec', '-i', job, '--', 'cat'], typing)).out, 'typed\n')
  await attempt('exec', job, '--', 'touch', 'go')
  assert.equal(await followed, 'one\ntwo\n')
  assert.equal((await ended(home(), job)).state, 'done')
})

t('a task that exceeds its memory is reported as such', async () => {
  const job = await submit('exec tail /dev/zero')
  assert.equal((await ended(home(), job)).state, 'failed')
  assert.match(await gridnode('status', job), /memory limit|out of memory/i)
})

t('an image that the node cannot pull is reported and not charged', async (ctx) => {
  const root = busyboxRoot(ctx, { marker: 'hidden' })
  const job = await submit('true', '--image', hiddenRegistry.push(root, 'lab/hidden:1'))
  const detail = await ended(home(), job)
  assert.equal([detail.state, detail.spent], ['failed', '0'])
  assert.match(await gridnode('why', job), /cannot pull the image/)
})
