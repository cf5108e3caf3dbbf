// Brings the job data of a starting site to where `staging.directory` says [SPACE-7] [SPACE-8], and
// checks that its file systems are mounted [SPACE-9].
//
// Invariant: `job-data.json` in the data directory lists a place before anything is stored there, and
// until it is empty. Without the file, all job data is in the data directory or in `staging.jobs`.

import { existsSync } from 'node:fs'
import * as fs from 'node:fs/promises'
import { dirname, join, relative, resolve } from 'node:path'
import * as v from 'valibot'
import type { Tables } from '../../../protocol/base/tables.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { Config } from '../../config/config.ts'
import { moveCache } from '../../data/cache-directory.ts'
import { get } from '../../loop/tables.ts'
import { mountPointOf } from '../../staging/space/mount-point.ts'
import {
  isSameDirectory,
  moveSpool,
  ownerFileName,
  removeIfEmpty,
} from '../../staging/space/move-spool.ts'
import { clock } from '../../system/clock.ts'
import { ignoreAbsent, ignoring, messageOf, Problem } from '../../system/failure.ts'
import { replaceFile } from '../../system/files.ts'
import type { Logger } from '../../system/logger.ts'
import { keptDirectoryName, keptRecords } from '../accounts/kept-tasks.ts'

interface Site {
  readonly directory: string
  readonly config: Config
  readonly tables: Tables
  readonly logger: Logger
  readonly signal?: AbortSignal | undefined
  readonly onProgress?: ((status: string) => void) | undefined
}

/** A path in the data directory is relative and has no mount point, because that directory may be moved. */
const placeSchema = v.object({ path: v.string(), mount: v.optional(v.string()) })
const recordSchema = v.object({ chunks: v.array(placeSchema), jobs: placeSchema })
type Place = v.InferOutput<typeof placeSchema>
type Places = v.InferOutput<typeof recordSchema>

const placesFileName = 'job-data.json'
const spoolEntry = /^(chunks|partial|owners|closed|kept-since|site|lost\+found|\..*)$/
const [progressMs, watchEveryMs] = [5_000, 15_000]

/** Returns the job directory to use, which is the former one while tasks need it. @throws Problem */
export async function placeJobData(site: Site): Promise<string> {
  const { directory, config } = site
  try {
    return await place(site)
  } catch (error) {
    if (error instanceof Problem || site.signal?.aborted) throw error
    throw new Problem(
      'system',
      `cannot place the job data in ${resolve(directory, config.staging.directory)}: ${messageOf(error)}. ` +
        'Nothing is lost. Fix this or change staging.directory, and start again. Under systemd, ' +
        'ReadWritePaths must contain the old and the new directory',
    )
  }
}

async function place(site: Site): Promise<string> {
  const { directory, config, logger } = site
  const { staging } = config
  const full = (path: string): string => resolve(directory, path)
  const recorded = await readPlaces(directory)
  const known = recorded ?? { chunks: [{ path: 'chunks' }], jobs: { path: staging.jobs } }
  const [chunks, jobs] = [full(staging.chunksDirectory), full(staging.jobsDirectory)]
  const sources = known.chunks.filter(({ path }) => full(path) !== chunks)
  const save = async (others: readonly Place[], used: Place): Promise<void> => {
    const places: Places = { chunks: [...others, await placeOf(directory, chunks)], jobs: used }
    if (JSON.stringify(places) === JSON.stringify(await readPlaces(directory))) return
    replaceFile(full(placesFileName), JSON.stringify(places), 0o600)
  }
  if (chunks === full('chunks') && sources.length === 0 && !known.jobs.mount) {
    // The path is needed if a later edit replaces staging.jobs by staging.directory.
    if (recorded || !isInside(jobs, directory)) await save([], { path: staging.jobs })
    return staging.jobsDirectory
  }
  if (!recorded && site.tables.get('hostTranches')?.size && !existsSync(full(staging.jobs))) {
    throw new Problem(
      'config',
      `the site has tasks, but they are not in ${full(staging.jobs)}; start it once with its former ` +
        'staging.jobs before you remove that key',
    )
  }
  for (const one of known.chunks) await requireMounted(site, one, ownerFileName)
  if (sources.some(({ path }) => isInside(chunks, full(path)) || isInside(full(path), chunks)))
    throw new Error('one chunks/ directory would contain the other')
  await claimDirectory(site, chunks, { isNew: sources.length === known.chunks.length })
  await save(sources, known.jobs)
  for (const { path } of sources) await moveChunks(site, full(path), chunks)
  await save([], known.jobs)

  const former = full(known.jobs.path)
  await requireMounted(site, known.jobs, '')
  if (former !== jobs && existsSync(former)) {
    if (await isInUse(site.tables, former)) {
      logger.info('the job directory moves when no task needs it', { from: former, to: jobs })
      await save([], await placeOf(directory, former))
      return former
    }
    await removeJobsDirectory(former, jobs)
    logger.info('the job directory has moved', { from: former, to: jobs })
  }
  await save(
    [],
    chunks === full('chunks') ? { path: staging.jobs } : await placeOf(directory, jobs),
  )
  return staging.jobsDirectory
}

/** Requests a restart when the job directory can move, or a cleaner has removed it. */
export async function watchJobsDirectory(
  { directory, config: { staging }, tables, logger }: Site,
  restart: (why: string) => void,
): Promise<{ stop(): Promise<void> }> {
  const path = resolve(directory, staging.jobsDirectory)
  const mount = await mountPointOf(path)
  const handle = await fs.open(path)
  const reason = async (): Promise<string | undefined> => {
    const { nlink = 0 } = (await handle.stat().catch(ignoring('ESTALE', 'ENOENT'))) ?? {}
    if (nlink === 0 && mount === (await mountPointOf(path))) {
      // A daemon that cannot create the directory must continue to serve its users.
      await fs.mkdir(path, { recursive: true, mode: 0o711 })
      return `the job directory ${path} was removed`
    }
    const mayMove = staging.nextJobsDirectory !== undefined && !(await isInUse(tables, path))
    return mayMove ? 'the job directory can now move' : undefined
  }
  let running: Promise<void> | undefined
  const timer = clock.every(watchEveryMs, () => {
    running ??= reason()
      .then((why) => {
        if (why === undefined) return
        timer.stop()
        logger.warn(`restarting, because ${why}`)
        restart(why)
      })
      .catch((error: unknown) =>
        logger.debug('cannot check the job directory', { error: messageOf(error) }),
      )
      .finally(() => (running = undefined))
  })
  return {
    async stop() {
      timer.stop()
      await handle.close()
    },
  }
}

export async function readPlaces(directory: string): Promise<Places | undefined> {
  const path = join(directory, placesFileName)
  const text = await fs.readFile(path, 'utf8').catch(ignoreAbsent)
  try {
    return text === undefined ? undefined : v.parse(recordSchema, JSON.parse(text))
  } catch {
    throw new Problem(
      'config',
      `${path} is damaged; delete it if staging.directory has not changed`,
    )
  }
}

async function placeOf(directory: string, path: string): Promise<Place> {
  return isInside(path, directory)
    ? { path: relative(directory, path) }
    : { path, mount: await mountPointOf(path) }
}

async function requireMounted({ directory, logger }: Site, { path, mount }: Place, entry: string) {
  if (mount === undefined || existsSync(join(path, entry))) return
  if (mount === (await mountPointOf(path))) {
    if (!existsSync(path))
      logger.warn('job data was removed, perhaps by a scratch cleaner', { path })
    return
  }
  throw new Problem(
    'system',
    `the job data in ${path} is missing, and ${mount} is not mounted as before; mount it. If the ` +
      `data is lost or you have moved it, delete ${join(directory, placesFileName)}`,
  )
}

/** Two sites would delete each other's chunks, and another account could replace them. */
async function claimDirectory(
  { directory, tables }: Site,
  chunks: string,
  { isNew }: { isNew: boolean },
) {
  if (chunks === join(directory, 'chunks')) return
  const base = dirname(chunks)
  if (!existsSync(base)) {
    // A missing parent of a new directory suggests a missing mount.
    await fs.mkdir(base, { recursive: !isNew })
    // Job accounts must be able to traverse it.
    await fs.chmod(base, 0o711)
  }
  await fs.mkdir(chunks, { mode: 0o700 }).catch(ignoring('EEXIST'))
  if ((await fs.stat(chunks)).uid !== process.getuid?.())
    throw new Error(`${chunks} belongs to another account`)
  const { site, federation } = get(tables, 'ledgerHead', 'head')!
  const [path, own] = [join(chunks, ownerFileName), `${site} ${federation}\n`]
  const owner = await fs.readFile(path, 'utf8').catch(ignoreAbsent)
  if (owner && owner !== own)
    throw new Error(`${chunks} belongs to another site, ${owner.split(' ')[0]}`)
  const foreign = (await fs.readdir(chunks)).find((name) => !spoolEntry.test(name))
  if (isNew && foreign !== undefined)
    throw new Error(`${chunks} contains other files, such as ${foreign}`)
  await fs.chmod(chunks, 0o700)
  if (!owner) await fs.writeFile(path, own, { flush: true }).catch(ignoring('ENOSPC', 'EDQUOT'))
}

async function moveChunks({ logger, signal, onProgress }: Site, from: string, to: string) {
  if (!existsSync(from)) return
  let loggedMs = -Infinity
  await moveSpool({
    from,
    to,
    signal,
    onProgress({ bytes, percent }) {
      if (clock.monotonicMs() - loggedMs < progressMs) return
      loggedMs = clock.monotonicMs()
      logger.info('moving the spool', { from, to, moved: formatBytes(bytes), percent })
      onProgress?.(`moving the spool to ${to}: ${percent}%`)
    },
  })
  logger.info('the spool has moved', { from, to })
}

async function isInUse(tables: Tables, jobsDirectory: string): Promise<boolean> {
  if (tables.get('hostTranches')?.size) return true
  return (await keptRecords(jobsDirectory)).length > 0
}

async function removeJobsDirectory(from: string, to: string): Promise<void> {
  await fs.mkdir(to, { mode: 0o700 }).catch(ignoring('EEXIST'))
  if (await isSameDirectory(from, to)) return
  await moveCache({ from: join(from, 'cache'), to: join(to, 'cache') })
  for (const name of ['cache', keptDirectoryName, '']) await removeIfEmpty(join(from, name))
}
