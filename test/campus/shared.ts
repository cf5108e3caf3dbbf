// Lets the files of a test group share one campus. Each file gets users of its own, and its
// settings are restored when it ends.

import { isTable } from '../../node/config/fields.ts'
import { treeText } from '../../node/config/files/merge.ts'
import { parseToml } from '../../node/config/toml.ts'
import type { JobSummary } from '../../protocol/api/jobs.ts'
import { eventually, sharedFixture, type Context } from '../harness.ts'
import { openCampus, type Campus, type CampusPlan, type CampusSite } from './campus.ts'

export interface SharedCampus extends Campus {
  /**
   * Returns the name of an unused user, who exists at every site. When `ctx` ends, the user's open
   * jobs are cancelled, which frees their job accounts, and the user's agents are killed.
   */
  newUser(ctx: Context): string
}

type Tree = Record<string, unknown>

const configFile = '/srv/gridnode/gridnode.toml'
/** Of equal length, so that no name contains another. */
const spareUsers = Array.from({ length: 20 }, (_, at) => `user${at + 10}`)

/** Call it at module level. The campus opens on first use, and closes with the process. */
export function sharedCampus(plan: CampusPlan = {}): () => Promise<SharedCampus> {
  const sites = Object.entries(plan.sites ?? { slurm: {}, sge: {}, embedded: {} }).map(
    ([id, site]) => [id, { ...site, users: [...(site.users ?? ['ada', 'bob']), ...spareUsers] }],
  )
  return sharedFixture(async (whole) => {
    const campus = await openCampus(whole, { ...plan, sites: Object.fromEntries(sites) })
    const unused = [...spareUsers]
    const newUser = (ctx: Context): string => {
      const name = unused.shift()
      if (name === undefined) throw new Error(`all ${spareUsers.length} spare users are taken`)
      ctx.after(() => Promise.all(campus.sites.map((site) => endWork(site, name))))
      return name
    }
    return { ...campus, newUser }
  })
}

/** Cancels a user's jobs at the daemon and the scheduler, and kills the user's processes. */
export async function endWork(site: CampusSite, name: string): Promise<void> {
  const user = site.user(name)
  const openJobs = () => site.client.get<JobSummary[]>('/v1/jobs', { user: name })
  const jobs = await openJobs()
  if (site.scheduler === 'slurm') await user.attempt(`scancel -u ${name}`)
  if (site.scheduler === 'grid-engine') await user.attempt(`qdel -u ${name}`)
  if (jobs.length > 0) {
    await user.attempt(`gridnode cancel ${jobs.map(({ job }) => job).join(' ')}`)
    await eventually(async () => (await openJobs()).length === 0, {
      what: `the jobs of ${name} at ${site.id} have ended`,
    })
  }
  // This reaches only the user's processes in the site's PID namespace.
  await user.attempt('kill -KILL -1')
}

/**
 * Sets config keys to TOML values until `ctx` ends. The daemon reloads its config, and restarts
 * only if a key requires it. Other sites learn of a changed offer a moment later.
 */
export async function setTemporarily(
  ctx: Context,
  site: CampusSite,
  values: Readonly<Record<string, string>>,
): Promise<void> {
  const before = site.user('gridnode').read(configFile)
  const added = Object.entries(values).map(([key, value]) => `${key} = ${value}\n`)
  ctx.after(() => applyConfig(site, before))
  await applyConfig(site, treeText(overlaid(treeOf(before), treeOf(added.join('')))))
}

async function applyConfig(site: CampusSite, text: string): Promise<void> {
  site.user('gridnode').write(configFile, text)
  const { restart } = await site.client.post<{ restart: string[] }>('/v1/reload', {})
  if (restart.length > 0) await site.restart()
}

function treeOf(text: string): Tree {
  return parseToml(text).tree
}

function overlaid(base: Tree, added: Tree): Tree {
  const entries = Object.entries(added).map(([key, value]) => {
    const old = base[key]
    return [key, isTable(old) && isTable(value) ? overlaid(old, value) : value] as const
  })
  return { ...base, ...Object.fromEntries(entries) }
}
