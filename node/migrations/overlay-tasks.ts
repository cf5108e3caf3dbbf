// Has the tasks placed again that version 0.6.0 has staged for an overlay. Their directories lack their
// inputs, and their results are in a layer that is no longer read. Without its sentinel, a tranche
// counts as cleaned [STAGE-12], so its runs have no results, and cost nothing.

import { mkdir, readdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { sentinelName } from '../staging/sentinel.ts'
import { readSharedTree, writeSharedTree } from '../staging/tree-record.ts'
import { ignoreAbsent } from '../system/failure.ts'
import { replaceFile, syncDirectory } from '../system/files.ts'
import { jobsDirectory } from './job-data.ts'
import type { DatabaseStep } from './step.ts'

interface StoredTranche {
  readonly submission: { readonly inputTree?: { readonly files: string } }
}

export const overlayTasks: DatabaseStep = {
  name: 'overlay-tasks',
  layout: 6,
  async run(database) {
    const jobs = await jobsDirectory(database.directory)
    if (jobs === undefined) return
    for (const name of (await readdir(jobs).catch(ignoreAbsent)) ?? []) {
      const tranche = /^([0-9a-f]{16})\.tree$/.exec(name)?.[1]
      const tree = tranche && (await readSharedTree(jobs, tranche))
      if (!tree || !('work' in tree)) continue
      await preventStarts(join(database.directory, 'embedded', 'tranches', `${tranche}.json`))
      const sentinel = join(jobs, tranche, sentinelName)
      // A missing directory would leave the state unknown.
      await mkdir(sentinel, { recursive: true })
      await rm(join(sentinel, 'oldest'), { force: true })
      syncDirectory(sentinel)
      await writeSharedTree(jobs, tranche, { path: tree.path })
      database.report(`the tasks of tranche ${tranche} use an overlay, and will be placed again`)
    }
  },
}

/** Only the embedded executor mounted overlays. */
async function preventStarts(file: string): Promise<void> {
  const text = await readFile(file, 'utf8').catch(ignoreAbsent)
  if (text === undefined) return
  const stored = JSON.parse(text) as StoredTranche
  const { files } = stored.submission.inputTree ?? {}
  const submission = { ...stored.submission, command: ['false'], inputTree: files && { files } }
  replaceFile(file, JSON.stringify({ ...stored, submission, checksum: undefined }), 0o600)
}
