// Recognizes the paths at which the output of unfinished jobs will be written. Output follows links,
// so a host that could create a link there could overwrite any file that was sent.

import { resolve } from 'node:path'
import { ancestorsOf } from '../../protocol/rules/jobs/roots.ts'
import { resolveLinks } from '../submit/local-paths.ts'
import type { Records } from './records.ts'
import { rowOfRecord, streamFiles, type NamedRow } from './stream-files.ts'

/** @param task the task that returns the link, because a pattern may name its site */
export type IsOutputPath = (location: string, row: NamedRow, task: TaskRow) => boolean

type TaskRow = NamedRow['taskRows'][number]

/** Matches output files and their parents. It reads the records once for each site. */
export function openOutputNames(records: Records): IsOutputPath {
  const bySite = new Map<string, Set<string>>()
  return (location, row, task) => {
    const { site } = task
    if (!bySite.has(site)) {
      const paths = records.open().flatMap((record) => {
        const named = {
          ...(record.naming ? rowOfRecord(record, record.naming) : { ...row, job: record.job }),
          taskRows: [task],
        }
        return Object.values(streamFiles(record, named, task.task))
          .filter((name) => name !== '')
          .map((name) => resolve(record.directory, name))
          .flatMap((path) => [path, resolveLinks(path).real])
      })
      bySite.set(site, new Set(paths.flatMap((one) => [one, ...ancestorsOf(one)]).map(forAnyTask)))
    }
    return bySite.get(site)!.has(forAnyTask(location))
  }
}

/** The files of a job's tasks differ only in their numbers. */
function forAnyTask(path: string): string {
  return path.replaceAll(/\d+/g, '0')
}
