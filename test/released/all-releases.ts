// Starts a federation with one site of each released version and one of the current version, and
// runs a case with all versions at the same time.

import { settled, waitForLinks } from '../e2e/federation.ts'
import { program, type Site } from '../e2e/site.ts'
import { sharedFixture, type Context } from '../harness.ts'
import { addSite, allVerify, type Pair } from './pair.ts'
import { allReleased, predates, programOf, withEach, type Released } from './versions.ts'

/** A case has its own user and directory, so that it does not see the jobs of others. */
export interface Case extends Pair {
  readonly version: Released
  readonly user: string
}

export interface AllReleases {
  /** The context that ends with the federation. */
  readonly ctx: Context
  readonly today: Site
  readonly sites: readonly Site[]
  siteOf(version: Released): Site
  /** Adds a site of the current version. */
  add(name: string, options: readonly string[]): Promise<Site>
  withEach(versions: readonly Released[], body: (one: Case) => Promise<void>): Promise<void>
  /** @param sites replaces the original sites after an upgrade */
  verify(sites?: readonly Site[]): Promise<void>
}

/** Returns the arguments of `init` for a site at which a core-second costs one credit. */
export function settings(...more: readonly string[]): string[] {
  return [
    'market.window=15s',
    'credit.default_limit=100000 cr',
    'tariff.core_hour=3600 cr',
    'tariff.load_factor_max=1',
    ...more,
  ].flatMap((one) => ['--set', one])
}

export function embedded(cores: number): string[] {
  return ['--scheduler', 'embedded', '--cores', String(cores), '--memory', `${cores}GiB`]
}

/** The oldest release founds the federation, and the current version admits the others. */
export async function openAllReleases(
  ctx: Context,
  set: { earlier(version: Released): readonly string[]; readonly today: readonly string[] },
): Promise<AllReleases> {
  const folder = ctx.tmp()
  const [first, ...later] = allReleased.map((version) => ({
    name: `v${version.name}`,
    program: programOf(ctx, version),
    options: [...embedded(2), ...settings(...set.earlier(version))],
  }))
  const founder = await addSite(ctx, folder, first!)
  const today = await addSite(ctx, folder, {
    name: 'today',
    program,
    options: [...embedded(4 * allReleased.length), ...settings(...set.today)],
    sponsor: founder,
  })
  const others = later.map((plan) => addSite(ctx, folder, { ...plan, sponsor: today }))
  const sites = [founder, ...(await Promise.all(others)), today]
  await waitForLinks({ sites })
  const programs = sites.map((site) => site.program)
  const siteOf = (version: Released): Site => sites[allReleased.indexOf(version)]!
  let users = 0
  return {
    ctx,
    today,
    sites,
    siteOf,
    async add(name, options) {
      const site = await addSite(ctx, folder, { name, program, options, sponsor: today })
      sites.push(site)
      await waitForLinks({ sites })
      return site
    },
    withEach: (versions, body) =>
      withEach(versions, (version) =>
        body({
          version,
          earlier: siteOf(version),
          today,
          folder: ctx.tmp(),
          user: `ada${++users}`,
        }),
      ),
    async verify(running = sites) {
      await settled({ sites: running })
      await allVerify(folder, running, programs)
    },
  }
}

/** Microcredits per core-second: 1,000,000 for a job, 2,000,001 rented, and 1 interruptible. */
function rentals(cores: number): string[] {
  return [
    `rentals.cores=${cores}`,
    'rentals.soonest=1s',
    'price.rent.for=rentals',
    'price.rent.core_hour=7200.0036 cr',
    'price.spare.for=interruptible',
    'price.spare.core_hour=0.0036 cr',
  ]
}

/** The federation of the group `all-releases`. Tests may add sites, so each job must name its host. */
export const allReleases = sharedFixture((ctx) =>
  openAllReleases(ctx, {
    earlier: (version) => (predates(version, '3') ? [] : rentals(1)),
    today: [...rentals(allReleased.length), 'staging.spool_max=200MiB'],
  }),
)
