// Opens the campus: a federation of sites that share no files, accounts or network, with a real
// Slurm, a real Grid Engine and the embedded executor. README.md describes it.

import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { bundleProgram } from '../../cli/build/bundle.ts'
import type { OfferRow } from '../../protocol/api/jobs.ts'
import type { InviteResponse } from '../../protocol/api/site.ts'
import { requireNamespaces, openStar, type Star } from '../e2e/namespaces.ts'
import { eventually, type Context } from '../harness.ts'
import { readableTree } from '../readable-tree.ts'
import { gridEngineMissing } from '../real/grid-engine-cluster.ts'
import { slurmMissing } from '../real/slurm-cluster.ts'
import { bootMachine, type Account } from './machine.ts'
import { perimeterPrograms, tunnelUrl } from './remote/perimeter.ts'
import { extraMachines, openTopology } from './remote/topology.ts'
import { buildSite, layouts, type CampusSite, type SiteId, type SiteOptions } from './site.ts'
import { checkoutMount, modulePackages, packagesMount } from './software.ts'

export type { CampusSite, Flavour, SiteId, SiteOptions, User, UserRunOptions } from './site.ts'

export interface CampusPlan {
  /** The sites to start; slurm, sge and embedded by default. The first founds the federation. */
  readonly sites?: Readonly<Partial<Record<SiteId, SiteOptions>>>
  /** Further machines of the network, such as a laptop, which `boot` starts. */
  readonly machines?: readonly string[]
  /** Further read-only mounts of all machines, by target. */
  readonly mounts?: Readonly<Record<string, string>>
  /** Starts no daemons, for tests in which users run their own. */
  readonly withoutDaemons?: boolean
  /** Keeps the default of `init`. Otherwise jobs run in a copy at their home too. */
  readonly inPlace?: boolean
  /** Config keys for all sites, with TOML values. A site's own `set` overrides them. */
  readonly set?: Readonly<Record<string, string>>
}

export interface Campus {
  readonly sites: readonly CampusSite[]
  site(id: SiteId): CampusSite
  /** Starts one of the plan's `machines` with the program, and returns its user `ada`. */
  boot(name: string): Promise<Account>
  /** Cuts and restores the links between sites, which it names by their ids. */
  readonly network: Star
}

const checkout = join(import.meta.dirname, '..', '..')

/**
 * Resolves when every site has the offers of all sites. Skips the test without root or without the
 * programs that `.ci/run` installs. A process can have one campus at a time.
 */
export async function openCampus(ctx: Context, plan: CampusPlan = {}): Promise<Campus> {
  const wanted = plan.sites ?? { slurm: {}, sge: {}, embedded: {} }
  const ids = Object.keys(wanted) as SiteId[]
  requireCampus(ctx, ids)
  const network = openStar(ctx, [...ids, ...extraMachines(ids), ...(plan.machines ?? [])])
  const inTopology = openTopology(ctx, network, ids)
  const mounts = {
    '/opt/gridnode': await installProgram(ctx),
    '/opt/gridnode/node_modules': readableTree(ctx, join(checkout, 'node_modules')),
    ...plan.mounts,
    [checkoutMount]: checkout,
    [packagesMount]: modulePackages,
  }
  const sites = await allOf(
    ids.map((id, index) =>
      buildSite(
        ctx,
        inTopology({
          ...wanted[id],
          id,
          mounts,
          set: {
            ...(!plan.inPlace && { 'accounts.in_place': 'false' }),
            ...plan.set,
            ...wanted[id]?.set,
          },
          network: network.within(id),
          listen: network.listen(id),
          found: index === 0 ? 'campus' : undefined,
        }),
      ),
    ),
  )
  if (!plan.withoutDaemons) await federate(sites)
  return {
    sites,
    network,
    async boot(hostname) {
      const accounts = [{ name: 'ada', uid: 1_000, home: '/home/ada' }]
      const machine = { hostname, accounts, mounts, network: network.within(hostname) }
      const booted = await bootMachine(ctx, machine)
      await booted.account('root').run('ln -s /opt/gridnode/cli/gridnode /usr/local/bin/')
      return booted.account('ada')
    },
    site(id) {
      const found = sites.find((site) => site.id === id)
      if (!found) throw new Error(`this campus has the sites ${ids.join(', ')}, not ${id}`)
      return found
    },
  }
}

function requireCampus(ctx: Context, ids: readonly SiteId[]): void {
  if (process.getuid?.() !== 0) ctx.skip('the campus needs root, to create namespaces and accounts')
  requireNamespaces(ctx)
  const missing = [
    ...(ids.some((id) => layouts[id].scheduler === 'slurm') ? slurmMissing() : []),
    ...(ids.includes('sge') ? gridEngineMissing() : []),
    ...[
      'bwrap',
      'sudo',
      'cc',
      'lua5.3',
      'tclsh',
      ...(ids.some((id) => id === 'hub' || id === 'firewalled') ? perimeterPrograms : []),
    ].filter((name) => spawnSync('sh', ['-c', `command -v ${name}`]).status !== 0),
    ...(existsSync(join(modulePackages, 'complete')) ? [] : ['test/campus/install-modules']),
  ]
  if (missing.length > 0) ctx.skip(`the campus needs ${missing.join(', ')}; see .ci/run`)
}

/** Returns a directory with the compiled program, which starts faster than the sources. */
export async function installProgram(ctx: Context): Promise<string> {
  const directory = join(ctx.tmp(), 'program')
  const built = process.env['GRIDNODE_TEST_PROGRAM']
  if (built === undefined) await bundleProgram(checkout, directory)
  else execFileSync('cp', ['-a', dirname(dirname(built)), directory])
  rmSync(join(directory, 'node_modules'), { force: true })
  mkdirSync(join(directory, 'node_modules'))
  execFileSync('chmod', ['-R', 'a+rX', directory])
  return directory
}

async function federate(sites: readonly CampusSite[]): Promise<void> {
  const [founder, ...others] = sites
  await founder!.start()
  await allOf(
    others.map(async (site) => {
      const { token } = await founder!.client.post<InviteResponse>('/v1/invites', {
        valid_seconds: 600,
      })
      const via = site.id === 'proxied' ? `--via ${tunnelUrl} ` : ''
      await site.user('gridnode').run(`gridnode join ${via}-`, { input: token })
      await site.start()
    }),
  )
  for (const { name, client } of sites) {
    await eventually(
      async () => {
        const offers = await client.get<OfferRow[]>('/v1/offers')
        return sites.every((one) => offers.some((row) => row.site === one.name && row.up))
      },
      { what: `${name} has the offers of all sites` },
    )
  }
}

/** Unlike Promise.all it waits for all before it throws, so nothing starts after the cleanup. */
async function allOf<Value>(promises: readonly Promise<Value>[]): Promise<Value[]> {
  await Promise.allSettled(promises)
  return await Promise.all(promises)
}
