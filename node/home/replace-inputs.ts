// [INHERIT-9] Removes the replaceable inputs of a job whose paths its parents' results need.

import { selfOrAbove } from '../../protocol/rules/jobs/data/list-summary.ts'
import {
  replaceablePaths,
  withoutPaths,
} from '../../protocol/rules/jobs/data/replaceable-inputs.ts'
import type { openInheritance, Past } from '../../protocol/rules/jobs/inherit.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { Manifest } from '../../protocol/rules/jobs/manifest.ts'
import { ancestorsOf } from '../staging/tree-builder.ts'

/** The history of a job's inputs must fit into one record. */
const pastCharactersMax = 32 * 1024

/**
 * @returns `past` marks the replaced files as inherited, so that the job passes on even those that
 *   equal its submitted ones
 */
export function withoutReplacedInputs(
  job: JobDocument,
  sent: Manifest,
  inheritance: ReturnType<typeof openInheritance>,
): { readonly kept: Manifest; readonly past: Past } {
  const replaceable = replaceablePaths(job)
  const others = replaceable.size > 0 && inheritance.over(withoutPaths(sent, replaceable))
  if (!others || !others.ok) return { kept: sent, past: [] }
  const { manifest } = others.value
  const leaves = new Set(leavesOf(manifest))
  const directories = ancestorsOf([...leaves])
  const replaced = leavesOf(sent).filter(
    (path) =>
      selfOrAbove(path, replaceable) && (directories.has(path) || selfOrAbove(path, leaves)),
  )
  let characters = 0
  const past = replaced
    .filter((path) => (characters += path.length + 32) <= pastCharactersMax)
    .map((path) => ({ path, versions: [] }))
  return { kept: withoutPaths(sent, new Set(replaced)), past }
}

function leavesOf({ files, links = [] }: Manifest): string[] {
  return [...files, ...links].map(({ path }) => path)
}
