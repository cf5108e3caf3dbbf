// Follows "Upgrade" and "Downgrade" of docs/admin/upgrade.md with this package and that of the previous release,
// while own and guest jobs are running, queued and held. a.example has the embedded executor, and
// b.example has Slurm and job accounts. test/campus/overflow/downgrade.test.ts covers forwarded jobs.

import { execFileSync } from 'node:child_process'
import { mkdirSync, realpathSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { previousRelease } from '../../node/downgrade/downgrade.ts'
import type { JobDetail } from '../../protocol/api/jobs.ts'
import type { LedgerEntryRow } from '../../protocol/api/ledger.ts'
import { bootMachine } from '../campus/machine.ts'
import { checkoutMount } from '../campus/software.ts'
import { openStar, requireNamespaces } from '../e2e/namespaces.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { buildPackages, preparePackageHost } from '../manual/packages.ts'
import { openTerminal, type Terminal } from '../manual/terminal.ts'
import { slurmMissing } from '../real/slurm-cluster.ts'
import { checkout, named, programOf } from '../released/versions.ts'

type Site = Terminal & { readonly name: string }

const t = suite('upgrade and downgrade as in docs/admin/upgrade.md')
const settings = '--set api.socket_mode=0660 --set market.window=15s --set "tariff.task=1 cr"'
/** The test cannot know the directories of tasks, which all see /etc. */
const gate = '/etc/gate'

/** Builds the DEB with the release's own sources and script. */
function releasedPackage(ctx: Context): string {
  const version = named(previousRelease.version.split('.')[1]!)
  const root = join(ctx.tmp(), 'release')
  const modules = realpathSync(join(dirname(dirname(programOf(ctx, version))), 'node_modules'))
  mkdirSync(root)
  execFileSync('git', ['-C', checkout, 'archive', '--output', `${root}.tar`, version.commit])
  execFileSync('tar', ['-xf', `${root}.tar`, '-C', root])
  symlinkSync(modules, join(root, 'node_modules'))
  const build = `import { stageProgram } from './cli/build/archive.ts'
    import { writePackages } from './cli/build/packages.ts'
    const [directory, scratch] = process.argv.slice(1)
    const options = { directory, formats: ['deb'], isCompressed: false }
    console.log(writePackages(await stageProgram(process.cwd(), scratch), options).deb)`
  return execFileSync(
    process.execPath,
    ['--input-type=module', '-e', build, ctx.tmp(), ctx.tmp()],
    {
      cwd: root,
      encoding: 'utf8',
    },
  ).trim()
}

/** Sets both sites up with the release. */
async function openSites(ctx: Context): Promise<[Site, Site]> {
  if (process.getuid?.() !== 0) ctx.skip('needs root, to create namespaces and accounts')
  requireNamespaces(ctx)
  if (slurmMissing().length > 0) ctx.skip(`needs ${slurmMissing().join(', ')}; see .ci/run`)
  const files = [releasedPackage(ctx), (await buildPackages(ctx, ['deb'])).deb]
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
      mkdir earlier current && mv gridnode_${previousRelease.version}-*.deb earlier && mv gridnode_*.deb current
      apt-get install -y ./earlier/*.deb
      useradd --create-home --groups gridnode ada
      install -d -o gridnode -g gridnode -m 700 /backup/gridnode`)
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
      const command = `gridnode submit --quiet --no-share -t 40m --memory 100MiB --sites ${host.name} ${options} -- sh -c '${script}'`
      const id = (await home.run('ada', command)).trim()
      jobs.push({ home, host, id })
      if (state !== 'held') await until(home, id, state)
      return id
    }
    const follow = async (heading: string, isReleased: boolean): Promise<void> => {
      for (const site of [b, a]) {
        await site.quietly(
          'root',
          `rm -f *.deb && ln ${isReleased ? 'earlier' : 'current'}/*.deb .`,
        )
        await site.follow(heading)
        assert.equal(
          (await site.run('ada', 'gridnode version')).includes(previousRelease.version),
          isReleased,
        )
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
    const cores = (await b.quietly('root', 'sinfo -h -o %c')).trim()
    await b.run('ada', 'gridnode compat --flavor slurm bin && mkdir early late native')
    const sbatch = async (name: string, wait = ''): Promise<string> => {
      const submitted = `../bin/sbatch --parsable -J ${name} -o out -t 40 --mem 100 --wrap '${wait}echo batch | tee -a result'`
      return (
        await b.run('ada', `cd ${name} && GRIDNODE_BATCH_OPTIONS=--sites=${b.name} ${submitted}`)
      ).trim()
    }
    const returned = async (name: string): Promise<void> => {
      await until(b, name, 'done')
      const read = `bin/sacct >/dev/null && cat ${name}/result ${name}/out`
      assert.equal(await eventually(() => b.run('ada', read)), 'batch\nbatch\n')
    }
    await sbatch('early', `until [ -e ${gate} ]; do sleep 1; done; `)
    await until(b, 'early', 'running')
    await submit(a, b, 'queued', `--cores ${cores}`)

    await follow('Upgrade', false)
    for (const site of [a, b]) await site.quietly('root', `touch ${gate}`)
    await returned('early')
    for (const { home, id } of jobs) if (!held.includes(id)) await until(home, id, 'done')
    for (const site of [a, b]) await site.quietly('root', `rm ${gate}`)
    await b.run('ada', 'gridnode compat --flavor slurm bin')
    await sbatch('native', `until [ -e ${gate} ]; do sleep 1; done; `)
    await submit(a, b, 'running')
    await submit(b, b, 'done')
    await submit(b, b, 'running')
    await submit(b, a, 'running')
    await submit(a, a, 'running')
    held.push(await submit(b, a, 'held', '--hold'))
    await submit(a, b, 'queued', `--cores ${cores}`)
    const squeue = "squeue -h -S i -o '%i %u %T'"
    // A task is `queued` from its award, before its host has submitted it.
    await eventually(() => b.quietly('root', `${squeue} | grep PENDING`))
    const queue = await b.run('root', squeue)

    await follow('Downgrade', true)
    assert.equal(await b.run('root', squeue), queue)
    for (const id of held) await b.run('ada', `gridnode release ${id}`)
    // The wrappers and the user's records are those of the newer version.
    await sbatch('late')
    for (const site of [a, b]) await site.quietly('root', `touch ${gate}`)
    await checkJobs()
    for (const name of ['native', 'late']) await returned(name)
    await b.run('ada', 'gridnode why native && gridnode job purge native')

    await follow('Upgrade', false)
    await submit(a, b, 'done')
    await checkJobs()
  },
)
