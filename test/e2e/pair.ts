// Creates sites with the commands that an administrator types, one at a time or as a pair.

import { join } from 'node:path'
import type { VerifyReport } from '../../protocol/accounting/verify/verify.ts'
import { assert, eventually, type Context } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import { run } from './command.ts'
import { ended, jobOf, ledgerOf, untilExportsHold, untilJob, waitForLinks } from './federation.ts'
import { program, siteAt, type Site } from './site.ts'

export interface Pair {
  readonly folder: string
  readonly peer: Site
  readonly main: Site
}

interface SitePlan {
  /** It keeps the default choice of partners, instead of approving every member. */
  readonly choosesPartners?: true
  readonly name: string
  /** The default is the current program. */
  readonly program?: string
  /** The arguments of `gridnode init`. */
  readonly options: readonly string[]
  /** The member that invites the site. Without one, the site founds a federation. */
  readonly sponsor?: Site
  readonly listen?: 'none'
}

/** @param options the arguments of `gridnode init` for each site */
export async function openPair(
  ctx: Context,
  options: Record<'peer' | 'main', readonly string[]>,
): Promise<Pair> {
  const folder = ctx.tmp()
  const peer = await addSite(ctx, folder, {
    name: 'peer',
    options: options.peer,
  })
  const main = await addSite(ctx, folder, {
    name: 'main',
    options: options.main,
    sponsor: peer,
  })
  await waitForLinks({ sites: [peer, main] })
  return { folder, peer, main }
}

/** Creates and starts the site `NAME.example` in `folder`. */
export async function addSite(ctx: Context, folder: string, plan: SitePlan): Promise<Site> {
  const { name, program: own = program, options, sponsor } = plan
  const directory = join(folder, name)
  const listen = plan.listen ?? `/ip4/127.0.0.1/tcp/${await freePort()}`
  await done(
    own,
    'init',
    '--dir',
    directory,
    '--listen',
    listen,
    '--set=accounts.in_place=false',
    ...(plan.choosesPartners ? [] : ['--set=credit.require_approval=false']),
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

/** The ledgers of all sites verify, and no site accuses another. */
export async function allVerify(folder: string, sites: readonly Site[]): Promise<void> {
  await untilExportsHold({ sites, directory: folder }, async (directory) => {
    const report = JSON.parse(await done(program, 'verify', '--json', directory)) as VerifyReport
    assert.equal(report.logs.length, sites.length)
    return report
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
