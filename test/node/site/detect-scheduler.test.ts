// Tests the detection of schedulers on a machine, with fake commands on a private PATH.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { detectSchedulers, parseComplexes } from '../../../node/site/detect-scheduler.ts'
import { wrapperMark } from '../../../node/system/real-program.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('detection of schedulers')

function machineWith(ctx: Context, programs: Readonly<Record<string, string>>): { PATH: string } {
  const directory = join(ctx.tmp(), 'programs')
  mkdirSync(directory)
  for (const [name, lines] of Object.entries(programs)) {
    writeFileSync(join(directory, name), `#!/bin/sh\n${lines}\n`, { mode: 0o755 })
  }
  return { PATH: directory }
}

t('detects no scheduler if its commands are missing or are other programs', async (ctx) => {
  assert.equal(await detectSchedulers({ PATH: ctx.tmp() }), { found: [], mute: [] })
  const odd = machineWith(ctx, {
    sinfo: 'echo sinfo: error: DNS SRV lookup failed >&2; echo sinfo: fatal: no config >&2; exit 1',
    qstat: 'exit 3',
  })
  const { found, mute } = await detectSchedulers(odd)
  assert.equal(found, [])
  assert.equal(
    mute,
    [
      { program: join(odd.PATH, 'sinfo'), words: 'sinfo: fatal: no config' },
      { program: join(odd.PATH, 'qstat'), words: '' },
    ],
    'each failing command is listed once, with its message',
  )
})

t("does not mistake gridnode's own batch commands for a scheduler", async (ctx) => {
  const own = machineWith(ctx, {
    sinfo: 'echo slurm 22.05.0-gridnode',
    lsid: 'echo LSF 10.1.0.12, in the words of gridnode',
    qstat: 'echo SGE 8.1.9-gridnode; echo pbs_version = PBSPro_20.0-gridnode',
  })
  assert.equal((await detectSchedulers(own)).found, [])
})

t('finds the scheduler behind the wrappers, and names its directory', async (ctx) => {
  const wrappers = machineWith(ctx, { sinfo: `${wrapperMark}\necho slurm 23.02.1` })
  const real = machineWith(ctx, { sinfo: 'echo slurm 23.02.1' })
  const { found } = await detectSchedulers({ PATH: `${wrappers.PATH}:${real.PATH}` })
  assert.equal(found[0]?.keys['bin'], JSON.stringify(real.PATH))
})

t("records the variables of LSF's profile, also for volclava", async (ctx) => {
  const machine = machineWith(ctx, { lsid: 'echo volclava project 2.2, Jan  1 2027' })
  const profile = { LSF_ENVDIR: '/l/conf', LSF_SERVERDIR: '/l/etc', LSB_DEFAULTQUEUE: 'q' }
  const [one] = (await detectSchedulers({ ...machine, ...profile })).found
  const keys = { conf: '"/l/conf"', 'environment.LSF_SERVERDIR': '"/l/etc"' }
  assert.equal(
    [one?.kind, one?.version, one?.keys],
    ['lsf', '2.2', { bin: `"${machine.PATH}"`, ...keys }],
  )
})

t('records LD_LIBRARY_PATH only if the commands need it', async (ctx) => {
  for (const [check, recorded] of [
    ['[ "$LD_LIBRARY_PATH" ] || exit 127', '"/l"'],
    ['', undefined],
  ]) {
    const sinfo = `${check}\ncase $1 in --version) echo slurm 22.05.8; exit ;; esac
echo 'n1|main*|idle|0/8/0/8|16384|0|1-00:00:00|(null)|gpu:0|'`
    const machine = machineWith(ctx, { sinfo, squeue: 'true', scontrol: 'true' })
    const [one] = (await detectSchedulers({ ...machine, LD_LIBRARY_PATH: '/l' })).found
    assert.equal(
      [one?.capacity?.coresTotal, one?.keys['environment.LD_LIBRARY_PATH']],
      [8, recorded],
    )
  }
})

t('detects Slurm, its resources, and the paths of its commands and configuration', async (ctx) => {
  const environment = machineWith(ctx, {
    sinfo: `case $1 in --version) echo slurm-wlm 22.05.8; exit ;; esac
[ "$SLURM_CONF" = /etc/elsewhere.conf ] || exit 1
echo 'n1|main*|idle|0/8/0/8|16384|0|1-00:00:00|gpu:2|gpu:0|'
echo 'n2|main*|idle|0/8/0/8|16384|0|1-00:00:00|(null)|gpu:0|'`,
    squeue: 'true',
    scontrol: 'true',
  })
  const {
    found: [slurm, ...others],
  } = await detectSchedulers({
    ...environment,
    SLURM_CONF: '/etc/elsewhere.conf',
  })
  assert.ok(slurm)
  assert.equal([slurm.kind, slurm.version, others.length], ['slurm', '22.05.8', 0])
  const { coresTotal, nodesTotal, gpusTotal } = slurm.capacity ?? assert.fail(slurm.why)
  assert.equal([coresTotal, nodesTotal, gpusTotal], [16, 2, 2])
  assert.equal(slurm.keys, {
    bin: JSON.stringify(environment.PATH),
    conf: '"/etc/elsewhere.conf"',
  })
})

t('lists responsive schedulers first, and distinguishes three variants of qstat', async (ctx) => {
  const environment = machineWith(ctx, {
    sinfo:
      'case $1 in --version) echo slurm 23.11.1; exit ;; esac\n' +
      'echo "slurm_load_partitions: Unable to contact slurm controller" >&2; exit 1',
    squeue: 'sleep 1',
    scontrol: 'sleep 1',
    qstat: `case $1 in -help) echo 'SGE 8.1.9'; exit ;; --version) exit 2 ;; esac
echo '<?xml version="1.0"?><job_info><queue_info><Queue-List><name>all.q@n1</name>'
echo '<slots_used>0</slots_used><slots_resv>0</slots_resv><slots_total>16</slots_total>'
echo '<resource name="mem_total" type="hl">64G</resource></Queue-List></queue_info></job_info>'`,
    qconf: `case $1 in
-spl) echo mpi; echo smp ;;
-sp) [ "$2" = smp ] && echo 'allocation_rule    $pe_slots' ;;
-sc) echo 'gpu gpu INT <= YES JOB 0 0'; echo 'h_vmem h_vmem MEMORY <= YES YES 0 0' ;;
esac`,
  })
  const { found, mute } = await detectSchedulers({
    ...environment,
    SGE_ROOT: '/opt/sge',
    SGE_CELL: 'c',
  })
  assert.equal(
    mute,
    [],
    'an identified qstat is not also listed as another, unresponsive scheduler',
  )
  assert.equal(
    found.map(({ kind, version }) => [kind, version]),
    [
      ['grid-engine', '8.1.9'],
      ['slurm', '23.11.1'],
    ],
  )
  assert.equal(found[0]?.keys, {
    bin: JSON.stringify(environment.PATH),
    root: '"/opt/sge"',
    cell: '"c"',
    parallel_environment: '"smp"',
    memory_complex: '"h_vmem"',
    gpu_complex: '"gpu"',
    per_job_complexes: '["gpu"]',
  })
  assert.match(found[1]?.why ?? '', /Unable to contact/)
  const only = await detectSchedulers(environment, 'slurm')
  assert.equal(
    only.found.map(({ kind }) => kind),
    ['slurm'],
  )
})

t('recognizes the product names of Cluster Scheduler 9', async (ctx) => {
  for (const name of ['GCS', 'OCS']) {
    const environment = machineWith(ctx, {
      qstat: `case $1 in -help) echo '${name} 9.0.2'; exit ;; *) exit 2 ;; esac`,
    })
    const { found } = await detectSchedulers(environment)
    assert.equal(
      found.map(({ kind, version }) => [kind, version]),
      [['grid-engine', '9.0.2']],
    )
  }
})

t('parses the complexes of Grid Engine', () => {
  assert.equal(
    parseComplexes(
      '#name shortcut\nh_vmem h_vmem MEMORY <= NO YES 0 0\n' + 'mem_free mf MEMORY <= YES NO 0 0\n',
    ),
    [{ name: 'mem_free', counted: false, perJob: false }],
  )
})
