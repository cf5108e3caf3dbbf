// [DATA-11] Manages the data directory of a tranche, into which the links of its tasks point:
// `<staging.jobs>/<tranche>.data/<token>/{all,layers,<task>}/<path>`. It contains hard links to cache
// entries and symbolic links to data sets, under the names that the tasks use.
//
// Invariants: the directory and its files belong to the daemon. It is outside the tranche's own
// directory, which a job account may write to during staging. Only the group of the job account can
// enter it, and other members of that group cannot guess the token.

import {
  chmod,
  chown,
  cp,
  link,
  mkdir,
  readdir,
  readFile,
  rm,
  symlink,
  writeFile,
} from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { parseTrancheId, type TrancheId } from '../../../protocol/base/ids.ts'
import type { HostTranche } from '../../../protocol/machine/model/host-records.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { isInside, rootPaths } from '../../../protocol/rules/jobs/roots.ts'
import type { LocalAccount, Submission } from '../../scheduler/driver.ts'
import { codeOf, ignoreAbsent } from '../../system/failure.ts'

/** A path in the directory of one task, of all tasks, or of the layers [ROOT-7]. */
interface InputPath {
  readonly path: string
  readonly task?: number | 'layers' | undefined
}

/** The part of a submission that staging determines. */
export type Mounts = Pick<Submission, 'readOnly' | 'image' | 'imageReference' | 'roots' | 'home'>

/** [ROOT-3] Where tasks see the directory if one of their roots covers it. */
export const uncoveredPath = '/.gridnode/inputs'

const suffix = '.data'
const mountsName = 'mounts.json'

export class DataDirectory {
  /** The directory that tasks can read. */
  readonly root: string
  readonly isCovered: boolean
  readonly #outer: string
  readonly #created = new Map<string, Promise<void>>()

  /** @param jobsDirectory the real path of `staging.jobs` */
  constructor(
    jobsDirectory: string,
    { id, salt }: Pick<HostTranche, 'id' | 'salt'>,
    { roots, data }: Pick<JobDocument, 'roots' | 'data'> = {},
  ) {
    // In an image, a root covers nothing of the host.
    this.isCovered =
      !!roots && !data?.image && rootPaths(roots).some((one) => isInside(jobsDirectory, one))
    this.#outer = outerPath(jobsDirectory, id)
    this.root = join(this.#outer, sha256Hex('gridnode/v1/data-directory\n', salt).slice(0, 32))
  }

  /** Creates the directory, replacing that of an earlier attempt. */
  async create(account: LocalAccount | undefined): Promise<void> {
    await rm(this.#outer, { recursive: true, force: true })
    await mkdir(this.#outer, { mode: 0o700 })
    await this.#ensureDirectory(this.root)
    if (!account) return
    await chown(this.#outer, -1, account.gid)
    await chmod(this.#outer, 0o710)
  }

  /** Returns the target of a task's link. */
  targetOf(input: InputPath): string {
    return this.pathOf(input, this.isCovered ? uncoveredPath : this.root)
  }

  pathOf({ path, task }: InputPath, root = this.root): string {
    return join(root, String(task ?? 'all'), path)
  }

  async addFile(input: InputPath, cachedPath: string): Promise<void> {
    const path = this.pathOf(input)
    await this.#ensureDirectory(dirname(path))
    try {
      await link(cachedPath, path)
    } catch (error) {
      // Some file systems have no hard links, and all limit their number.
      if (!['EMLINK', 'EXDEV', 'EPERM', 'ENOTSUP'].includes(codeOf(error))) throw error
      await cp(cachedPath, path, { preserveTimestamps: true })
    }
  }

  async addLink(input: InputPath, target: string): Promise<void> {
    const path = this.pathOf(input)
    await this.#ensureDirectory(dirname(path))
    await symlink(target, path)
  }

  /** Returns whether a link in a task's directory is the one that staging created at that path. */
  isStagedLink(task: number, path: string, target: string): boolean {
    return target === this.targetOf({ path }) || target === this.targetOf({ path, task })
  }

  /** Returns the top-level names under which a task has links. */
  async namesOf(task: number): Promise<string[]> {
    const paths = [this.pathOf({ path: '' }), this.pathOf({ path: '', task })]
    return (
      await Promise.all(paths.map(async (path) => (await readdir(path).catch(ignoreAbsent)) ?? []))
    ).flat()
  }

  /** Stores the mounts, because a restart may separate staging from submission. */
  async writeMounts(mounts: Mounts): Promise<void> {
    const options = { mode: 0o600, flush: true }
    await writeFile(join(this.#outer, mountsName), JSON.stringify(mounts), options)
  }

  async readMounts({ isRequired }: { readonly isRequired: boolean }): Promise<Mounts> {
    const read = readFile(join(this.#outer, mountsName), 'utf8')
    return JSON.parse((await (isRequired ? read : read.catch(ignoreAbsent))) ?? '{}') as Mounts
  }

  #ensureDirectory(path: string): Promise<void> {
    if (path === this.#outer) return Promise.resolve()
    let created = this.#created.get(path)
    if (!created) this.#created.set(path, (created = this.#createDirectory(path)))
    return created
  }

  async #createDirectory(path: string): Promise<void> {
    await this.#ensureDirectory(dirname(path))
    await mkdir(path)
    // The umask may have removed bits.
    await chmod(path, 0o755)
  }
}

/** Returns whether the target of a link is in the data directory of this tranche. */
export function isDataTarget(tranche: TrancheId, target: string): boolean {
  return target.includes(`/${tranche}${suffix}/`)
}

export function removeDataDirectory(jobsDirectory: string, tranche: TrancheId): Promise<void> {
  return rm(outerPath(jobsDirectory, tranche), { recursive: true, force: true })
}

/** Returns the tranches that have a data directory. */
export async function tranchesWithData(jobsDirectory: string): Promise<TrancheId[]> {
  const names = (await readdir(jobsDirectory)).filter((name) => name.endsWith(suffix))
  return names.flatMap((name) => parseTrancheId(name.slice(0, -suffix.length)) ?? [])
}

function outerPath(jobsDirectory: string, tranche: TrancheId): string {
  return join(jobsDirectory, `${tranche}${suffix}`)
}
