// Job accounts on Slurm with `staging.jobs` on the Linux NFS server: the limit of 16 groups, and
// root_squash. The tests run in order, on one site that starts without job accounts.

import { sudoersText } from '../../node/scheduler/processes/switch-account.ts'
import { assert, eventually, suite } from '../harness.ts'
import { bootNfsServer, type NfsServer } from '../manual/nfs-server.ts'
import { slurmMissing } from '../real/slurm-cluster.ts'

const t = suite('job accounts on NFS')
let machine: NfsServer
let daemonUser = 'gridnode'

const accounts = Array.from({ length: 20 }, (_, index) => `gridjob${index + 1}`)
const configPath = '/srv/gridnode/gridnode.toml'

const command = (args: string): string =>
  `cd / && runuser -u ${daemonUser} -- env GRIDNODE_DIR=/srv/gridnode ` +
  `NODE_COMPILE_CACHE=/var/tmp/${daemonUser} /admin/shared/program/cli/gridnode ${args} 2>&1`
const gridnode = (args: string): Promise<string> => machine.run(command(args))

async function attempt(args: string): Promise<string> {
  return (await machine.shell(command(args))).out.replaceAll(/\s+/g, ' ')
}

async function setPool(pool: readonly string[]): Promise<void> {
  await machine.run(`sed -i -E '/^(map|pool|shared) = /d
    /^\\[accounts]/a map = ["* * * = pool"]\\npool = ${JSON.stringify(pool)}' ${configPath}
    grep -q ^jobs ${configPath} || printf '[staging]\\njobs = "/srv/nfs/jobs"\\n' >>${configPath}`)
}

async function exportWith(option: 'root_squash' | 'no_root_squash'): Promise<void> {
  // Clients cache access rights until the directory changes.
  await machine.run(`sed -i -E 's/(no_)?root_squash/${option}/' /etc/exports && exportfs -r
    sync && echo 2 >/proc/sys/vm/drop_caches`)
}

async function submit(): Promise<string> {
  return /^[0-9a-f]{12,}$/m.exec(await gridnode('submit --quiet --memory 64MiB -- id -un'))![0]
}

async function accountOf(job: string): Promise<string> {
  await gridnode(`wait ${job}`)
  return (await gridnode(`logs ${job}`)).trim()
}

/** Submits a job, and returns it once it waits for the job directory. */
async function submitRefused(finding: RegExp): Promise<string> {
  const job = await submit()
  await eventually(async () => (await attempt(`why ${job}`)).includes('no usable disk space'))
  await eventually(async () => finding.test(await attempt('health')))
  return job
}

t.before(async (ctx) => {
  if (slurmMissing().length > 0) ctx.skip('needs Slurm')
  machine = await bootNfsServer(ctx, '127.0.0.0/8')
  await exportWith('root_squash')
  await machine.run(`chmod 755 /admin
    /admin/checkout/node_modules/.bin/node /admin/checkout/test/manual/start-slurm.ts
    useradd --system --user-group --create-home gridnode
    for name in ${accounts.join(' ')}; do useradd -U -M -d /var/empty $name; done
    usermod -aG ${accounts.join()} gridnode
    echo '${sudoersText('gridnode', accounts)}' >/etc/sudoers.d/gridnode
    install -d -o gridnode -g gridnode -m 700 /srv/gridnode
    install -d -o gridnode -g gridnode -m 711 /srv/export/jobs
    mount -t nfs -o hard,vers=4.2,sec=sys 127.0.0.1:/ /srv/nfs`)
  await gridnode(
    'init --found testers --scheduler slurm --listen /ip4/127.0.0.1/tcp/7700 ' +
      '--set accounts.shared=true --set scheduler.capacity_interval=15s a.example',
  )
})

t('a site changes to job accounts with sudo, despite root_squash and unused groups', async () => {
  await gridnode('start --wait')
  const before = await submit()
  assert.equal(await accountOf(before), 'gridnode')
  await gridnode('stop')
  await setPool(['gridjob15'])
  await gridnode('start --wait')
  assert.equal(await accountOf(await submit()), 'gridjob15')
  assert.equal(await gridnode(`logs ${before}`), 'gridnode\n')
})

t('with an account in the 17th group, jobs wait until the server resolves groups', async () => {
  await setPool(['gridjob16'])
  await gridnode('admin reload')
  const job = await submitRefused(/^CRITICAL.* group of gridjob16; NFS transmits only 16/)
  await machine.run(`pid=$(pidof rpc.mountd) && kill $pid && tail -f --pid=$pid /dev/null
    rpc.mountd --manage-gids && exportfs -f`)
  assert.equal(await accountOf(job), 'gridjob16')
  await gridnode('stop')
})

t('a daemon that runs as root reports root_squash, and jobs wait for no_root_squash', async () => {
  await setPool(['gridjob16'])
  daemonUser = 'root'
  await machine.run('chown -R root /srv/gridnode /srv/export/jobs')
  await exportWith('root_squash')
  assert.match(await attempt('start --wait'), 'export it to this machine with no_root_squash')
  await exportWith('no_root_squash')
  await gridnode('start --wait')
  await exportWith('root_squash')
  const job = await submitRefused(/^CRITICAL.* with no_root_squash/)
  await exportWith('no_root_squash')
  assert.equal(await accountOf(job), 'gridjob16')
})
