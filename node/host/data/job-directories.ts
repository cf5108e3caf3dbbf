// Creates the directories of a tranche's tasks before they start, with the inputs, the job script
// and the variables of its dialect. Trees with a few small files are written for many tasks at a
// time, other trees individually.

import { chmod, lstat, mkdir, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { limits } from '../../../protocol/base/limits.ts'
import { parseRanges, rangesValues, type Ranges } from '../../../protocol/base/ranges.ts'
import type { HostTranche } from '../../../protocol/machine/model/host-records.ts'
import { knownTimeOf, modeOf as inputModeOf } from '../../../protocol/rules/jobs/file-attributes.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { reservedName, sizeOf, type Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import { systemLayerPath } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { realProgramsName } from '../../scheduler/batch/view.ts'
import type { LocalAccount } from '../../scheduler/driver.ts'
import {
  copyLinkedName,
  inputListName,
  inputTreeName,
  linkedListName,
} from '../../scheduler/processes/input-check.ts'
import { temporaryName } from '../../scheduler/processes/sandbox.ts'
import { usesSudo } from '../../scheduler/processes/switch-account.ts'
import type { ChunkStore } from '../../staging/chunk-store.ts'
import type { CachedInputs } from '../../staging/place.ts'
import { smallBytes, smallEntries, type SmallFile } from '../../staging/small-files.ts'
import { pathsOf } from '../../staging/tree-builder.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { clock } from '../../system/clock.ts'
import { codeOf } from '../../system/failure.ts'
import { inParallel } from '../../system/parallel.ts'
import { copyAsAccount, preparedName } from '../accounts/sudo-workspace.ts'
import { tokenName } from '../children/task-commands.ts'
import { accountFiles, ownerFiles } from '../environment/account-files.ts'
import { scriptFiles } from '../environment/script-setup.ts'
import type { TaskEnvironment } from '../environment/task-environment.ts'
import { linkAsAccount } from '../files/account-links.ts'
import {
  cachedInputsOf,
  linkedFilesOf,
  linkedList,
  withoutLinked,
  type LargeInputs,
} from '../files/staged-files.ts'
import { dialectPreface, hasPreface } from '../foreign-scripts/variables.ts'
import { inPlaceSetup, privateVariablesName } from '../in-place/start.ts'
import { logPaths, logPathsName } from '../lookups/log-paths.ts'
import { recorderFiles } from '../lookups/recorder.ts'
import { systemFiles } from '../system/entry-program.ts'
import { isDataTarget } from './data-directory.ts'
import { initialFiles } from './initial-files.ts'
import { withReadableRoots } from './mount-points.ts'
import { stubFiles } from './stubs.ts'

export interface DirectoryPlan {
  readonly tranche: HostTranche
  readonly document: JobDocument
  readonly job: string
  /** Name of the local site. */
  readonly site: string
  readonly manifest: Manifest
  /** Account that runs the job. Undefined for the daemon's account. */
  readonly account: LocalAccount | undefined
  readonly environment: TaskEnvironment
  /** Whether the task runs under a batch scheduler, whose commands it could call. */
  readonly isBatchHost?: boolean
  readonly large?: LargeInputs
  /** [FILE-3] Set if the tasks get links to `large`: when they replace a link by a copy. */
  readonly linking?: 'on_write' | 'at_start' | undefined
  readonly cached?: CachedInputs
  /** The account itself adds the links to the tasks' directories. */
  readonly omitsLinks?: boolean
  /** [CHILD-2] The token with which the tasks submit jobs. */
  readonly token?: string | undefined
  /** [OWNER-3] */
  readonly privateVariables?: string | undefined
  /** Further files for `.gridnode`, by name. */
  readonly ownFiles?: ReadonlyMap<string, string | Buffer>
  /** [DATA-4] Set if the tasks have different inputs. `manifest` then has the common files. */
  readonly inputsOf?: ((task: number) => TaskInputs) | undefined
  readonly isRental?: boolean
  /** [STAGE-13] Is called with the files that all tasks start with. */
  readonly share?: (plan: DirectoryPlan) => Promise<SharedInputs | undefined>
  readonly shared?: SharedInputs | undefined
}

export interface SharedInputs {
  /** Returns the entries that the shared tree lacks. */
  ownPartOf(manifest: Manifest): Manifest
  /** The tree that a task copies when it starts. */
  readonly copiedFrom: string
}

interface TaskInputs {
  readonly manifest: Manifest
  /** The value of GRIDNODE_INPUT. */
  readonly input: string | undefined
}

interface Storage {
  readonly workspace: Workspace
  readonly store: ChunkStore
}

/** Number of directories created concurrently, and the batch size for small trees. */
const concurrency = 4
const smallBatchSize = 64
const scriptName = 'script'
const prefaceName = 'start'
const modeOf = (name: string): number => (name === tokenName ? 0o600 : 0o700)

/** Returns the name of the file in `.gridnode` that starts a task. */
export function startName(document: JobDocument): string {
  return hasPreface(document) ? prefaceName : scriptName
}

/**
 * Returns whether the tasks of a scheduler job can share the commands that reject submissions.
 * Creating them takes longer than a short task. Images, views and modules need the task's own.
 */
export function sharesCommands(document: JobDocument, environment: TaskEnvironment): boolean {
  if (hasPreface(document) || document.seen_at !== undefined) return false
  if (environment.submitCommands?.kind === 'allowed') return false
  return !environment.hasImage && environment.modules.length === 0
}

/**
 * Creates the task directories. Can be repeated after a crash.
 *
 * @throws the errors of `Workspace.place`
 */
export async function createTaskDirectories(
  storage: Storage,
  given: DirectoryPlan,
  signal: AbortSignal,
): Promise<void> {
  const initial = initialFiles(given, clock.systemNow())
  const plan = {
    ...given,
    manifest: initial,
    cached: cachedInputsOf(given),
    ownFiles: new Map([...(await ownFilesFor(given)), ...stubFiles(initial, given.environment)]),
  }
  const accessedEpochMs = clock.systemNow()
  const shared = await plan.share?.({ ...plan, manifest: withoutLinked(plan) })
  const manifest = shared?.ownPartOf(plan.manifest) ?? plan.manifest
  await createForAccount(storage, { ...plan, manifest, shared }, signal)
  if (!plan.tranche.inputs && !plan.document.inputs) return
  const modifiedEpochMs = Math.min(accessedEpochMs, await oldestInputEpochMs(plan))
  await storage.workspace.placeSentinel(plan.tranche.id, { accessedEpochMs, modifiedEpochMs })
}

async function ownFilesFor({
  document,
  environment,
  account,
  ownFiles = new Map(),
}: DirectoryPlan) {
  const { recordsLookups, owner } = environment
  // A task with an image is not recorded.
  if (document.data?.image) return accountFiles(account)
  const hasSystem = document.roots?.layers.some(({ path }) => path === systemLayerPath)
  return new Map<string, string | Buffer>([
    ...ownFiles,
    ...(hasSystem ? systemFiles(recordsLookups) : recordsLookups ? recorderFiles() : []),
    ...(owner ? ownerFiles(owner, account) : []),
  ])
}

/** Returns the earliest modification time of the copied inputs and the cached files of links. */
async function oldestInputEpochMs(plan: DirectoryPlan): Promise<number> {
  const { tranche, manifest, inputsOf, large } = plan
  let oldest = Infinity
  for (const { modifiedEpochMs } of large?.values() ?? [])
    oldest = Math.min(oldest, modifiedEpochMs)
  const cached = new Set<string>()
  for (const task of inputsOf ? rangesValues(tranche.tasks) : [0]) {
    const { files, links = [], directoryModes = [] } = inputsOf?.(task).manifest ?? manifest
    for (const { modifiedEpochUs = Infinity } of [...files, ...links, ...directoryModes])
      oldest = Math.min(oldest, modifiedEpochUs / 1_000)
    for (const { target } of links) if (isDataTarget(tranche.id, target)) cached.add(target)
  }
  await inParallel(cached, concurrency, async (target) => {
    const stats = await lstat(target).catch(() => undefined)
    oldest = Math.min(oldest, stats?.mtimeMs ?? Infinity)
  })
  return oldest
}

async function createForAccount(
  storage: Storage,
  plan: DirectoryPlan,
  signal: AbortSignal,
): Promise<void> {
  const { tranche, account } = plan
  if (!account || !usesSudo()) return createAll(storage, plan, signal)
  const all = [...rangesValues(tranche.tasks)]
  const planOf = (task: number): DirectoryPlan =>
    plan.inputsOf ? planForTask(plan, task, plan.inputsOf(task)) : plan
  const isLarge = (task: number): boolean => sizeOf(withoutLinked(planOf(task))) > smallBytes
  const linksOf = (task: number) =>
    linkedFilesOf(planOf(task)).map(
      (one) => [join(storage.workspace.directory(tranche.id, task), one.file.path), one] as const,
    )
  // A shared tree sets the modes of its directories itself.
  const manifest = plan.shared ? plan.manifest : withReadableRoots(plan.manifest, plan.document)
  // Both copies exist briefly, so large trees are copied one at a time.
  const batchSize = (plan.inputsOf ? all : all.slice(0, 1)).some(isLarge) ? 1 : smallBatchSize
  for (let at = 0; at < all.length; at += batchSize) {
    const tasks = all.slice(at, at + batchSize)
    const prepared = {
      ...tranche,
      id: preparedName(tranche.id),
      tasks: tasks.map((task) => [task, task] as const),
    }
    const scratch = dirname(storage.workspace.directory(prepared.id, 0))
    const asDaemon = { ...plan, manifest, tranche: prepared, account: undefined, omitsLinks: true }
    await copyAsAccount(
      storage.workspace,
      { tranche: tranche.id, tasks, account, signal },
      () => createAll(storage, asDaemon, signal),
      () => linkAsAccount(new Map(tasks.flatMap(linksOf)), { scratch, uid: account.uid, signal }),
    )
  }
}

async function createAll(
  storage: Storage,
  plan: DirectoryPlan,
  signal: AbortSignal,
): Promise<void> {
  const { inputsOf } = plan
  if (inputsOf) {
    return inParallel(rangesValues(plan.tranche.tasks), concurrency, (task) =>
      createAll(storage, planForTask(plan, task, inputsOf(task)), signal),
    )
  }
  const left = await createSmall(storage, plan, signal)
  await inParallel(left, concurrency, async (task) => {
    signal.throwIfAborted()
    await createOne(storage, plan, { task, signal })
  })
}

function planForTask(plan: DirectoryPlan, task: number, inputs: TaskInputs): DirectoryPlan {
  const special = new Map(plan.environment.special)
  if (inputs.input !== undefined) special.set('GRIDNODE_INPUT', inputs.input)
  return {
    ...plan,
    tranche: { ...plan.tranche, tasks: [[task, task]] },
    manifest: ownFilesOf(plan, inputs),
    environment: { ...plan.environment, special },
    inputsOf: undefined,
  }
}

function ownFilesOf(plan: DirectoryPlan, { manifest }: TaskInputs): Manifest {
  const all = initialFiles({ ...plan, manifest }, clock.systemNow())
  return plan.shared?.ownPartOf(all) ?? all
}

/** Creates the directories in batches if the inputs are small. Returns the remaining tasks. */
async function createSmall(
  { workspace, store }: Storage,
  plan: DirectoryPlan,
  signal: AbortSignal,
): Promise<number[]> {
  const { tranche, document, manifest, account } = plan
  const tasks = [...rangesValues(tranche.tasks)]
  const inputs = !plan.large?.size && (await smallInputs(store, manifest))
  if (!inputs) return tasks
  const own = (name: string, text: string | Buffer): SmallFile => ({
    path: join(reservedName, name),
    bytes: Buffer.from(text),
    mode: modeOf(name),
  })
  const scripts = [...scriptsOf(plan)]
  const files = [...inputs, ...scripts.map(([name, text]) => own(name, text))]
  const directories = [
    ...manifest.directories,
    ...(account ? [temporaryName] : []),
    ...(document.seen_at === undefined ? [] : [realProgramsName]),
  ]
  const filesOf = taskFiles(plan)
  const left: number[] = []
  for (let at = 0; at < tasks.length; at += smallBatchSize) {
    signal.throwIfAborted()
    const batch = tasks.slice(at, at + smallBatchSize).map((task) => ({
      task,
      files: Array.from(filesOf(task), ([name, text]) => own(name, text)),
    }))
    left.push(
      ...(await workspace.placeSmall({
        tranche: tranche.id,
        tasks: batch,
        files,
        directories,
        directoryModes: manifest.directoryModes,
        ...(account && { account: { uid: account.uid, gid: account.gid } }),
      })),
    )
  }
  return left
}

/** Returns the files of a small tree, or undefined if the tree is large or incomplete. */
async function smallInputs(
  store: ChunkStore,
  manifest: Manifest,
): Promise<SmallFile[] | undefined> {
  const entries = manifest.files.length + manifest.directories.length
  if (entries > smallEntries || sizeOf(manifest) > smallBytes) return undefined
  if (manifest.links?.length) return undefined
  const files: SmallFile[] = []
  for (const file of manifest.files) {
    const [hash] = file.chunks
    const bytes = hash === undefined ? new Uint8Array(0) : await store.read(hash)
    if (!bytes) return undefined
    files.push({ path: file.path, bytes, mode: inputModeOf(file), ...knownTimeOf(file) })
  }
  return files
}

async function createOne(
  { workspace }: Storage,
  plan: DirectoryPlan,
  { task, signal }: { readonly task: number; readonly signal: AbortSignal },
): Promise<void> {
  const { tranche, document, manifest, account } = plan
  const directory = workspace.directory(tranche.id, task)
  // An earlier attempt may have transferred the tree to the account, and root must not traverse it.
  if (account) await workspace.remove(directory)
  await workspace.place(
    plan.omitsLinks ? withoutLinked(plan) : manifest,
    directory,
    signal,
    plan.cached,
  )
  for (const [name, text] of [...scriptsOf(plan), ...taskFiles(plan)(task)]) {
    await writeOwnFile(directory, name, text)
  }
  if (document.seen_at !== undefined) {
    await mkdir(join(directory, realProgramsName), { recursive: true })
  }
  if (!account) return
  await mkdir(join(directory, temporaryName), { recursive: true, mode: 0o700 })
  const linked = new Set(linkedFilesOf(plan).map(({ file }) => file.path))
  await workspace.changeOwner(directory, account, linked)
}

function scriptsOf(plan: DirectoryPlan): Map<string, string | Buffer> {
  const { document, environment, manifest, token, ownFiles, privateVariables, shared } = plan
  const { isBatchHost = false } = plan
  const refusesSubmissions =
    isBatchHost && !hasPreface(document) && !sharesCommands(document, environment)
  const files: Map<string, string | Buffer> = scriptFiles(document.script, environment, {
    refusesSubmissions,
  })
  for (const [name, text] of ownFiles ?? []) files.set(name, text)
  if (privateVariables) files.set(privateVariablesName, privateVariables)
  const inputs = pathsOf(manifest)
  if (inputs.length > 0) files.set(inputListName, `${inputs.join('\0')}\0`)
  if (shared) files.set(inputTreeName, `${shared.copiedFrom}\n`)
  const linked = linkedFilesOf(plan)
  if (linked.length > 0) files.set(linkedListName, linkedList(linked))
  if (linked.length > 0 && plan.linking === 'at_start') files.set(copyLinkedName, '\n')
  // Hides `.gridnode` from `git status`, also if the repository is above the task's directory.
  const mayHaveRepository = shared || manifest.files.some(({ path }) => path === '.git/HEAD')
  if (document.seen_at !== undefined || mayHaveRepository) files.set('.gitignore', '*\n')
  return token === undefined ? files : files.set(tokenName, `${token}\n`)
}

/**
 * Returns a function that generates a task's own files for `.gridnode`. Its preface sets the
 * dialect's variables and runs the script.
 */
function taskFiles(plan: DirectoryPlan): (task: number) => ReadonlyMap<string, string> {
  const { document, job, tranche, site, environment } = plan
  if (!hasPreface(document)) return () => new Map()
  const tasks: Ranges = parseRanges(document.tasks, { last: limits.taskNumberMax }) ?? []
  const { home, restarts, number, firstTaskNumber } = tranche
  const numbers = { job, number, firstTaskNumber, taskIndices: document.tasks }
  const inPlace = tranche.asOwner?.in_place
  return (task) => {
    const facts = { ...numbers, document, tasks, task, home, site, restarts }
    const setup = inPlace ? `#!/bin/sh\n${inPlaceSetup(facts, inPlace)}\n` : ''
    const files = new Map([[prefaceName, setup + dialectPreface(facts)]])
    const logs = environment.recordsLookups && logPaths(facts)
    return logs ? files.set(logPathsName, logs) : files
  }
}

/**
 * Always creates a new file, because a task of an earlier attempt may still have the old one open.
 */
async function writeOwnFile(directory: string, name: string, text: string | Buffer): Promise<void> {
  const [path, mode] = [join(directory, reservedName, name), modeOf(name)]
  const write = (): Promise<void> => writeFile(path, text, { flag: 'wx', mode })
  await write().catch(async (error: unknown) => {
    if (codeOf(error) !== 'EEXIST') throw error
    await rm(path)
    await write()
  })
  // The umask may have removed bits.
  await chmod(path, mode)
}
