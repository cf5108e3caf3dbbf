// Follows "Upgrade" and "Downgrade" of docs/OPERATING.md with the package and the archive of 0.3.0,
// while own and guest jobs are running, queued and held. a.example has the embedded executor, and
// b.example has Slurm and job accounts.

import { execFileSync } from 'node:child_process'
import { mkdirSync, realpathSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { JobDetail } from '../../protocol/api/jobs.ts'
import type { LedgerEntryRow } from '../../protocol/api/ledger.ts'
import { bootMachine } from '../campus/machine.ts'
import { checkoutMount } from '../campus/software.ts'
import { openStar, requireNamespaces } from '../e2e/namespaces.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { buildPackages, preparePackageHost } from '../manual/packages.ts'
import { openTerminal, type Terminal } from '../manual/terminal.ts'
import { slurmMissing } from '../real/slurm-cluster.ts'
import { allReleased, checkout, programOf } from '../released/versions.ts'

type Site = Terminal & { readonly name: string }

const t = suite('upgrade and downgrade as in docs/OPERATING.md')
const settings = '--set api.socket_mode=0660 --set market.window=15s --set "tariff.task=1 cr"'
/** The test cannot know the directories of tasks, which all see /etc. */
const gate = '/etc/gate'

/** Builds the archive with the release's own sources and script. */
function releasedArchive(ctx: Context): string {
  const version = allReleased.find(({ name }) => name === '3')!
  const root = join(ctx.tmp(), 'release')
  const modules = realpathSync(join(dirname(dirname(programOf(ctx, version))), 'node_modules'))
  mkdirSync(root)
  execFileSync('git', ['-C', checkout, 'archive', '--output', `${root}.tar`, version.commit])
  execFileSync('tar', ['-xf', `${root}.tar`, '-C', root])
  symlinkSync(modules, join(root, 'node_modules'))
  return execFileSync(process.execPath, ['cli/build/archive.ts'], {
    cwd: root,
    encoding: 'utf8',
  }).trim()
}

/** Sets both sites up as the manual of 0.3.0 did. */
async function openSites(ctx: Context): Promise<[Site, Site]> {
  if (process.getuid?.() !== 0) ctx.skip('needs root, to create namespaces and accounts')
  requireNamespaces(ctx)
  if (slurmMissing().length > 0) ctx.skip(`needs ${slurmMissing().join(', ')}; see .ci/run`)
  const files = [releasedArchive(ctx), (await buildPackages(ctx, ['deb'])).deb]
  const network = openStar(ctx, ['a', 'b'])
  const boot = async (hostname: string): Promise<Site> => {
    const plan = {
      hostname,
      accounts: [],
      network: network.within(hostname),
      mounts: { [checkoutMount]: checkout },
    }
    const root = (await bootMachine(ctx, plan)).account('root')
    await preparePackageHost(root, files)
    await root.run(`set -e
      install -d /opt/gridnode && tar -xzf gridnode-*.tar.gz -C /opt/gridnode --strip-components=1
      ln -s /opt/gridnode/cli/gridnode /usr/local/bin/
      useradd --system --create-home gridnode && useradd --create-home --groups gridnode ada
      install -d -o gridnode -g gridnode -m 700 /srv/gridnode /backup/gridnode
      echo 'export GRIDNODE_DIR=/srv/gridnode' >/etc/profile.d/gridnode.sh
      cp /opt/gridnode/docs/deploy/systemd/gridnode.service /etc/systemd/system/`)
    return {
      ...openTerminal(hostname, (script) => root.attempt(script)),
      name: `${hostname}.example`,
    }
  }
  const [a, b] = [await boot('a'), await boot('b')]
  const start = 'rm /srv/gridnode/keys/root.key && systemctl enable --now gridnode'
  await a.run(
    'gridnode',
    `gridnode init --found physics --scheduler embedded --cores 8 --memory 32GiB ${settings} ${a.name}`,
  )
  await a.run('root', start)
  await b.quietly(
    'root',
    `cd ${checkoutMount} && node_modules/.bin/node test/manual/start-slurm.ts`,
  )
  await b.run('root', 'install -d -o gridnode -g gridnode -m 711 /shared/gridnode')
  const printed = await b.run(
    'gridnode',
    `gridnode init --job-accounts gridjob1,gridjob2,gridjob3 --set scheduler.bubblewrap=true ` +
      `--set staging.jobs=/shared/gridnode ${settings} ${b.name}`,
  )
  await b.run('root', `set -e\n${/run as root:\n([^]*)\nnext:/.exec(printed)![1]}`)
  await b.quietly('gridnode', `gridnode join ${await a.quietly('gridnode', 'gridnode invite')}`)
  await b.run(
    'root',
    `install -D -t /etc/systemd/system/gridnode.service.d /opt/gridnode/docs/deploy/systemd/{batch,setuid}.conf && ${start}`,
  )
  return [a, b]
}

async function until(home: Site, id: string, state: string): Promise<void> {
  await eventually(async () => {
    const { out } = await home.attempt('ada', `gridnode status --json ${id}`)
    assert.equal((JSON.parse(out) as JobDetail).taskRows[0]?.state, state, out)
    return true
  })
}

/** Returns the number of payments, once both ledgers verify without an open credit hold. */
async function verifiedPayments(a: Site, b: Site): Promise<number> {
  await eventually(async () => {
    const write =
      'rm -rf ledgers && mkdir ledgers && gridnode ledger export ledgers/$HOSTNAME >/dev/null'
    const other = await b.quietly('gridnode', `${write} && tar -cz ledgers | base64 -w0`)
    const report = await a.quietly(
      'gridnode',
      `${write} && echo ${other} | base64 -d | tar -xz && gridnode verify --json ledgers`,
    )
    const { verdict, openHolds } = JSON.parse(report) as Record<string, unknown>
    assert.equal([verdict, openHolds], ['holds', []])
    return true
  })
  const entries = await b.quietly('gridnode', 'gridnode ledger entries --json --limit 1000')
  return (JSON.parse(entries) as LedgerEntryRow[]).filter(({ kind }) => kind === 'accept').length
}

t(
  'jobs continue through an upgrade, a downgrade and another upgrade, and are paid once',
  async (ctx) => {
    const [a, b] = await openSites(ctx)
    const jobs: { home: Site; host: Site; id: string }[] = []
    const submit = async (home: Site, host: Site, state: string, options = ''): Promise<string> => {
      const script = `id -un; ${state === 'done' ? '' : `until [ -e ${gate} ]; do sleep 1; done; `}echo ended`
      const command = `gridnode submit --quiet -t 20m --memory 100MiB --sites ${host.name} ${options} -- sh -c '${script}'`
      const id = (await home.run('ada', command)).trim()
      jobs.push({ home, host, id })
      if (state !== 'held') await until(home, id, state)
      return id
    }
    const follow = async (heading: string, isReleased: boolean): Promise<void> => {
      for (const site of [b, a]) {
        await site.follow(heading)
        assert.equal((await site.run('ada', 'gridnode version')).includes('0.3.0'), isReleased)
      }
    }
    const checkJobs = async (): Promise<void> => {
      for (const { home, host, id } of jobs) {
        await until(home, id, 'done')
        assert.match(
          await home.run('ada', `gridnode logs ${id}`),
          host === b ? /^gridjob\d\nended\n$/ : /^\S+\nended\n$/,
        )
      }
      assert.equal(
        await verifiedPayments(a, b),
        jobs.filter(({ home, host }) => home !== host).length,
      )
    }

    await submit(a, b, 'running')
    await submit(b, a, 'running')
    const held = [await submit(b, b, 'held', '--hold')]
    await follow('Upgrade', false)
    for (const site of [a, b]) await site.follow('Backups')
    await submit(b, b, 'done')
    await submit(b, b, 'running')
    await submit(b, a, 'running', '--no-share')
    await submit(a, a, 'running')
    held.push(await submit(b, a, 'held', '--hold --no-share'))
    const cores = (await b.quietly('root', 'sinfo -h -o %c')).trim()
    await submit(a, b, 'queued', `--no-share --cores ${cores}`)
    await b.run('ada', 'gridnode compat --flavor slurm bin && mkdir work')
    const sbatch = `cd work && GRIDNODE_BATCH_OPTIONS=--sites=${b.name} ../bin/sbatch --parsable -H -t 5 --wrap 'echo batch | tee result'`
    const batch = (await b.run('ada', sbatch)).trim()
    const squeue = "squeue -h -S i -o '%i %u %T'"
    const queue = await b.run('root', squeue)

    await follow('Downgrade', true)
    assert.equal(await b.run('root', squeue), queue)
    for (const id of held) await b.run('ada', `gridnode release ${id}`)
    await b.run('ada', `bin/scontrol release ${batch}`)
    for (const site of [a, b]) await site.quietly('root', `touch ${gate}`)
    await checkJobs()
    const returned = `bin/squeue >/dev/null && cat work/result work/slurm-${batch}.out`
    assert.equal(await eventually(() => b.run('ada', returned)), 'batch\nbatch\n')

    await follow('Upgrade', false)
    await submit(a, b, 'done')
    await checkJobs()
  },
)
