// Tests the proxy nodes on a cluster without config_overrides: their setup, supervision and removal,
// and that no user code runs on the proxy machine.

import { assert, eventually, suite } from '../../harness.ts'
import { slurmMajorVersion } from '../../real/debian/slurm-installation.ts'
import { openCampus, type Campus } from '../campus.ts'
import type { User } from '../site.ts'
import {
  assertSelfTested,
  setUpOverflow,
  slurmDirectory,
  withSlurmDaemons,
  type OverflowSite,
  servicePid,
} from './overflow-site.ts'
import { jobShows } from './queue-view.ts'

const t = suite('campus: proxy nodes')
const conf = `${slurmDirectory}/slurm.conf`
const included = `${slurmDirectory}/more.conf`
const files = '/var/lib/gridnode-overflow/node'
const setup = `${withSlurmDaemons} gridnode overflow setup`
/** Leaves a file if it runs on the proxy machine. */
const marker = '#!/bin/sh\nif [ "$(hostname)" = slurm-head ]; then mktemp /dev/shm/ran.XXXX; fi\n'
let campus: Campus
let overflow: OverflowSite
let root: User
let ada: User

const run = async (script: string) => (await ada.run(script, { cwd: 'work' })).trim()
const submit = (options: string) => run(`sbatch --parsable -t 10 ${options}`)
const marks = () => root.run('find /dev/shm -name "ran.*"')
const until = (job: string, pattern: RegExp) => jobShows(campus.site('slurm'), job, pattern)
const requeued = (job: string) => jobShows(campus.site('slurm'), job, /^1$/, ['RestartCnt'])

async function forwarded(options = ''): Promise<string> {
  const job = await submit(`-p grid ${options} --wrap 'sleep 600'`)
  await until(job, /^RUNNING grid-proxy gridnode: running at/)
  return job
}

async function proxyOf(job: string): Promise<string> {
  return await run(`cut -d '' -f1 /run/gridnode-overflow/users/$UID/${job}/start`)
}

async function clear(): Promise<void> {
  await run('scancel -u ada')
  await eventually(async () => (await run('squeue -h -u ada')) === '')
}

async function restartsNodes(action: () => unknown): Promise<void> {
  const before = overflow.log().length
  await action()
  await eventually(() => overflow.log().includes('started slurmd of grid1', before))
}

t.before(async (ctx) => {
  campus = await openCampus(ctx, {
    sites: {
      slurm: {
        modules: 'none',
        slurm: {
          nodes: ['n1', 'n2', 'n3'].map((name) => ({
            name,
            cpus: 1,
            memoryMib: 500,
            features: 'ib',
          })),
          configuration: [
            'SlurmdParameters=shutdown_on_reboot',
            'SlurmctldParameters=enable_configless',
            'SelectTypeParameters=CR_Core_Memory',
            'PrologFlags=Contain',
            'GresTypes=gpu',
          ],
          partitions: [
            'NodeName=DEFAULT Boards=1 SocketsPerBoard=2 CoresPerSocket=8 ThreadsPerCore=2 ' +
              'RealMemory=9000 MemSpecLimit=100 CpuSpecList=0 TmpDisk=99999999 Gres=gpu:2',
            'PartitionName=DEFAULT DefaultTime=5 MaxNodes=1 OverSubscribe=EXCLUSIVE DefMemPerNode=400',
          ],
        },
      },
      sge: { gridEngine: { complexes: ['gpu gpu INT <= YES YES 0 0'], complexValues: 'gpu=4' } },
    },
  })
  const site = campus.site('slurm')
  ;[root, ada] = [site.user('root'), site.user('ada')]
  ada.write('work/mark', marker)
  await root.run(`touch ${included}; echo 'Include more.conf' >>${conf}`)
})

t('setup refuses other schedulers, users, writable files and Nodes=ALL', async () => {
  const refusal = async (user: User, script = setup) => {
    const { code, err } = await user.attempt(script)
    assert.equal([code, user.exists(files)], [1, false])
    return err
  }
  assert.match(await refusal(campus.site('sge').user('root')), /requires Slurm, not Grid Engine/)
  assert.match(await refusal(ada), /must run as root/)
  assert.match(
    await refusal(root, `chown gridnode ${included}; ${setup}`),
    /another account can write to .*more\.conf/,
  )
  root.write(included, 'PartitionName=every Nodes=ALL\n')
  assert.match(await refusal(root, `chown root ${included}; ${setup}`), /every has Nodes=ALL/)
  root.write(included, '')
})

t('the printed lines suffice, and a second setup changes nothing', async () => {
  overflow = await setUpOverflow(campus.site('slurm'))
  const { changed, configured, lines } = JSON.parse(await root.run(`${setup} --json`))
  assert.equal([changed, configured], [false, true])
  assert.ok(overflow.printed.includes(lines.join('\n')))
  assert.match(
    await root.run('scontrol -o show partition grid-proxy'),
    /MaxNodes=UNLIMITED .*OverSubscribe=FORCE:500 .*DefMemPerCPU=1 /,
  )
  assert.equal(root.read(`${slurmDirectory}/log/slurmctld.log`).match(/Node grid\d appears/), null)
  assert.match((await root.attempt('gridnode overflow serve')).err, /already running/)
})

t('[PROXY-11] the self-test has passed, and left nothing behind', async () => {
  await assertSelfTested(campus.site('slurm'), overflow)
})

t('sbatch accepts what either the offers or the home partition provide', async () => {
  const blocker = await submit("-N3 --wrap 'sleep 600'")
  await until(blocker, /^RUNNING main/)
  const local = [await submit('-p main,grid -N3 mark'), await submit('-p main,grid -C ib mark')]
  const feature = /Features=gridnode-proxy,(\w+)/.exec(overflow.printed)![1]
  // Slurm 22.05 rejects such a job.
  if (slurmMajorVersion() >= 24) {
    const large = await submit('-p grid --mem=900G mark')
    await until(large, /it needs 921600 MiB on one node, and a proxy node has \d+/)
  }
  await until(
    await submit(`-p grid --gres=gpu:2 -C ${feature} mark`),
    /^COMPLETED grid-proxy .*ran at sge/,
  )
  await run(`scancel ${blocker}`)
  for (const job of local) await until(job, /^COMPLETED main/)
  await clear()
})

t(
  '[PROXY-1] proxies share the cores and the memory of their nodes, and free their GPUs',
  async () => {
    const size = (key: RegExp) => key.exec(overflow.printed)![1]
    const whole = `-N2 -c ${size(/ CPUs=(\d+)/)} --mem ${size(/RealMemory=(\d+)/)}`
    // The service would return these jobs.
    await root.run(`kill -STOP ${servicePid}`)
    try {
      for (const more of ['--gpus=8', '--exclusive', '--gpus=8']) {
        for (const options of [more, ''])
          await until(await submit(`-p grid-proxy ${whole} ${options} mark`), /^RUNNING/)
        assert.equal(await run('squeue -h -t R -p grid-proxy -o %D'), '2\n2')
        await clear()
      }
    } finally {
      await root.run(`kill -CONT ${servicePid}`)
    }
  },
)

t('no step, task prolog or task epilog runs on the proxy machine', async () => {
  const job = await forwarded()
  await run(`sbcast -j ${job} mark /tmp/sent`)
  for (const command of [
    'srun -p grid-proxy -t 1 mark',
    'srun -p grid-proxy -t 1 --task-prolog=$PWD/mark --task-epilog=$PWD/mark true',
    'salloc -p grid-proxy -t 1 srun mark',
    `srun --jobid=${job} --overlap /tmp/sent`,
  ]) {
    const { code, err } = await ada.attempt(command, { cwd: 'work' })
    assert.match(err, /this partition only forwards batch jobs/)
    // The srun of Slurm 22.05 exits with 0 if no task has started.
    if (slurmMajorVersion() >= 24) assert.ok(code !== 0, command)
  }
  assert.equal(await marks(), '')
  await clear()
})

t("the job's variables, login files and container run nothing there", async () => {
  ada.write(
    'work/preload.c',
    '#include <stdlib.h>\n__attribute__((constructor)) void f(void) {' +
      'unsetenv("LD_PRELOAD"); system("/home/ada/work/mark"); }\n',
  )
  await run(
    'cc -shared -fPIC -o preload.so preload.c; LD_PRELOAD=$PWD/preload.so /bin/true; rm /dev/shm/ran.*',
  )
  root.write(
    '/etc/profile.d/own.sh',
    'export SITE_TOOLS=$HOME/tools; [ ! -f ~/.own ] || . ~/.own\n',
  )
  // Only the test's own login shells have LANG.
  for (const name of ['.profile', '.bashrc', '.own'])
    ada.write(name, '[ "$LANG" ] || /home/ada/work/mark\n')
  root.write(
    `${slurmDirectory}/oci.conf`,
    'RunTimeRun=/home/ada/work/mark\nRunTimeKill=true\nRunTimeDelete=true\nRunTimeQuery=true\n',
  )
  const hooks = '--export=ALL,LD_PRELOAD=$PWD/preload.so,BASH_ENV=$PWD/mark,ENV=$PWD/mark'
  const others = [
    await submit(`-p grid ${hooks} mark`),
    await submit('-p grid --get-user-env mark'),
  ]
  const inContainer = await submit('-p grid --container=$PWD mark')
  const job = await forwarded('--export=NONE')
  for (const other of others) await until(other, /gridnode: (ran at|returned|it stays at home)/)
  await until(inContainer, /it stays at home: .*container/)
  const variables = ada.read(`/run/gridnode-overflow/users/${ada.uid}/${job}/environment`)
  assert.match(variables, /\0SITE_TOOLS=\/home\/ada\/tools\0/)
  assert.equal(await marks(), '')
  await root.run(`rm ${slurmDirectory}/oci.conf`)
  await clear()
})

t('without its hook a node starts nothing, and the service restores the hook', async () => {
  for (const name of ['hook.so', 'plugstack.conf']) {
    await root.run(`kill -STOP ${servicePid}; rm ${files}/${name}`)
    const job = await submit('-p grid-proxy -w grid1 mark')
    await requeued(job)
    assert.equal(await marks(), '')
    await clear()
    await restartsNodes(() => root.run(`kill -CONT ${servicePid}`))
    assert.ok(root.exists(`${files}/${name}`))
    await root.attempt('scontrol update NodeName=grid1 State=RESUME')
  }
})

t('a proxy survives its slurmd, the service, a reconfiguration and a new hook', async () => {
  const job = await forwarded()
  const proxy = await proxyOf(job)
  await restartsNodes(() => root.run('kill -KILL $(cat /run/gridnode-overflow/slurmd-grid1.pid)'))
  await overflow.stop('KILL')
  await root.run(`sed -i 's/HOOK_SLURM_VERSION [0-9]*$/HOOK_SLURM_VERSION 1/' ${files}/hook.built
    cc -shared -fPIC -x c -o ${files}/old.so ${files}/hook.built && mv ${files}/old.so ${files}/hook.so`)
  await overflow.start()
  await until(await submit('-p grid mark'), /^COMPLETED grid-proxy/)
  await root.run('scontrol reconfigure')
  await until(await submit('-p grid mark'), /^COMPLETED grid-proxy/)
  assert.equal(await root.run('pgrep -cf "^[^ ]*slurmd -D -N grid"'), '2\n')
  assert.equal([await proxyOf(job), ada.exists(`/proc/${proxy}`), await marks()], [proxy, true, ''])
  await clear()
})

t('a proxy that is killed while slurmctld is down is requeued alone', async () => {
  const job = await submit("-p grid -a 1-2 --wrap 'sleep 600'")
  for (const task of [1, 2]) await until(`${job}_${task}`, /running at/)
  await overflow.stopController()
  // The last task has the ID of the array.
  await run(`kill -KILL ${await proxyOf(job)}`)
  await overflow.startController()
  await requeued(`${job}_2`)
  assert.match(await run(`scontrol -o show job ${job}_1`), /JobState=RUNNING .*Restarts=0/)
  await clear()
})

t("the nodes ignore the cluster's cgroups and prologs, and stop for Nodes=ALL", async () => {
  root.write(included, 'PartitionName=every Nodes=ALL\n')
  await eventually(() => overflow.log().includes('every has Nodes=ALL'))
  assert.equal((await root.attempt('pgrep -f "^[^ ]*slurmd -D"')).out, '')
  // The campus has no cgroups, so its compute nodes keep their previous configuration.
  const lines = [
    'TaskPlugin=task/cgroup,task/affinity',
    'ProctrackType=proctrack/cgroup',
    ...['Prolog', 'Epilog', 'TaskProlog', 'TaskEpilog'].map((key) => `${key}=/home/ada/work/mark`),
  ]
  await overflow.stopController()
  await restartsNodes(() => root.write(included, `${lines.join('\n')}\n`))
  await overflow.startController()
  await until(await submit('-p grid -c 4 mark'), /^COMPLETED grid-proxy/)
  assert.equal(await marks(), '')
})

t('a job whose proxy cannot start is requeued', async () => {
  const job = await submit('-H -p grid-proxy mark')
  await root.run(`chmod 700 /bin/bash; scontrol release ${job}`)
  try {
    await requeued(job)
  } finally {
    await root.run('chmod 755 /bin/bash')
  }
  assert.match(ada.read(`work/slurm-${job}.out`), /cannot forward this job: Permission denied/)
  await clear()
})

t('[PROXY-9] remove waits for forwarded jobs, and keeps all others', async () => {
  const atHome = await submit("-p main,grid -C ib --wrap 'sleep 600'")
  await until(atHome, /^RUNNING main/)
  const job = await forwarded()
  const held = [await submit('-H -p grid -a 1-9:2%2 mark'), await submit('-H -p main,grid mark')]
  const refused = await root.attempt('gridnode overflow remove')
  assert.match(refused.err, new RegExp(`still has 1:\n +${job}: forwarded`))
  await until(job, /^RUNNING grid-proxy/)
  await run(`scancel ${job}`)
  await until(job, /^CANCELLED/)
  for (const changed of [true, false]) {
    assert.equal(JSON.parse(await root.run('gridnode overflow remove --json')), { changed })
  }
  assert.equal(await root.run('find /etc /run /var/lib -maxdepth 3 -name "gridnode-overflow*"'), '')
  assert.equal((await root.attempt('pgrep -f "^[^ ]*slurmd -D"')).out, '')
  await overflow.stopController()
  await root.run(`sed -i /Name=grid/d ${conf}`)
  await overflow.startController()
  await until(atHome, /^RUNNING main/)
  for (const one of held) await until(one, /^PENDING main /)
})
