// Starts a federation of two sites: one of a released version, and one of the current version.

import { join } from 'node:path'
import type { VerifyReport } from '../../protocol/accounting/verify/verify.ts'
import { run } from '../e2e/command.ts'
import {
  ended,
  jobOf,
  ledgerOf,
  untilExportsHold,
  untilJob,
  waitForLinks,
} from '../e2e/federation.ts'
import { program, siteAt, type Site } from '../e2e/site.ts'
import { assert, eventually, type Context } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import { allReleased, predates, programOf, type Released } from './versions.ts'

export interface Pair {
  readonly folder: string
  readonly earlier: Site
  readonly today: Site
}

interface SitePlan {
  readonly name: string
  readonly program: string
  /** The arguments of `gridnode init`. */
  readonly options: readonly string[]
  /** The member that invites the site. Without one, the site founds a federation. */
  readonly sponsor?: Site
  readonly listen?: 'none'
}

/** @param options the arguments of `gridnode init` for each site */
export async function openPair(
  ctx: Context,
  version: Released,
  options: Record<'earlier' | 'today', readonly string[]>,
): Promise<Pair> {
  const folder = ctx.tmp()
  const earlier = await addSite(ctx, folder, {
    name: 'earlier',
    program: programOf(ctx, version),
    options: options.earlier,
  })
  const today = await addSite(ctx, folder, {
    name: 'today',
    program,
    options: options.today,
    sponsor: earlier,
  })
  await waitForLinks({ sites: [earlier, today] })
  return { folder, earlier, today }
}

/** Returns the options of `init` with which jobs run in a copy at their home, as before 0.5.0. */
function copyOptions(own: string): string[] {
  const version = allReleased.find(({ commit }) => own.includes(commit))
  return version && predates(version, '5') ? [] : ['--set=accounts.in_place=false']
}

/** Creates and starts the site `NAME.example` in `folder`. */
export async function addSite(ctx: Context, folder: string, plan: SitePlan): Promise<Site> {
  const { name, program: own, options, sponsor } = plan
  const directory = join(folder, name)
  const listen = plan.listen ?? `/ip4/127.0.0.1/tcp/${await freePort()}`
  await done(
    own,
    'init',
    '--dir',
    directory,
    '--listen',
    listen,
    ...copyOptions(own),
    ...options,
    ...(sponsor ? [] : ['--found', 'testers']),
    `${name}.example`,
  )
  if (sponsor) {
    const token = await done(sponsor.program, 'invite', '--dir', sponsor.directory)
    await done(own, 'join', '--dir', directory, token.trim())
  }
  const site = siteAt(ctx, `${name}.example`, directory, [], own)
  await site.start()
  return site
}

/** Returns the home and the host of each direction. */
export function bothWays({ earlier, today }: Pair): [home: Site, host: Site][] {
  return [
    [today, earlier],
    [earlier, today],
  ]
}

/** Waits until the job is done and the two sites have no open hold, and returns its microcredits. */
export async function costOf(home: Site, host: Site, job: string): Promise<bigint> {
  const { state, sites, note } = await ended(home, job)
  assert.equal([state, sites], ['done', [host.name]], note)
  await untilJob(home, job, ({ held }) => held === '0')
  await eventually(
    async () => {
      const pair = (await ledgerOf(host)).pairs.find(({ site }) => site === home.name)
      return pair?.heldByUs === '0' && pair.heldByThem === '0'
    },
    { what: `${host.name} has no open hold with ${home.name}`, unless: host.crash },
  )
  return BigInt((await jobOf(home, job)).spent)
}

/** Both versions verify both ledgers, and neither site accuses the other. */
export function bothVerify({ folder, earlier, today }: Pair): Promise<void> {
  return allVerify(folder, [earlier, today], [earlier.program, today.program])
}

/** Each program verifies the ledgers of all sites, and no site accuses another. */
export async function allVerify(
  folder: string,
  sites: readonly Site[],
  programs: readonly string[],
): Promise<void> {
  await untilExportsHold({ sites, directory: folder }, async (directory) => {
    const outputs = await Promise.all(
      programs.map((own) => done(own, 'verify', '--json', directory)),
    )
    const reports = outputs.map((output) => JSON.parse(output) as VerifyReport)
    for (const [at, { verdict, findings, openHolds, logs }] of reports.entries()) {
      assert.equal(
        [verdict, findings, openHolds, logs.length],
        ['holds', [], [], sites.length],
        programs[at],
      )
    }
    return reports[0]!
  })
  for (const site of sites) {
    const evidence = await done(site.program, 'evidence', '--json', '--dir', site.directory)
    assert.equal(JSON.parse(evidence), [], site.name)
  }
}

async function done(own: string, ...words: string[]): Promise<string> {
  const ran = await run(own, words)
  assert.equal([words[0], ran.code], [words[0], 0], ran.err)
  return ran.out
}
