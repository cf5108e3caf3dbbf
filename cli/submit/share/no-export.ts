// Enforces `data.no_export` and `data.licensed_modules` on the paths that a job uses.

import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { staying } from '../../base/failure.ts'
import { resolveLinks } from '../local-paths.ts'
import { isUnder, type Draft } from './share-draft.ts'

/** Keeps a job at its home if it uses a path that must not leave the site. */
export function requireHome(
  draft: Draft,
  {
    inputs = [],
    licensedPaths,
  }: { readonly inputs?: readonly string[]; readonly licensedPaths: readonly string[] },
  mayStay: boolean,
): void {
  const { noExport, selection, scan, layers } = draft
  if (noExport.length === 0) return
  const named = scan.paths
    .filter(({ use }) => use !== 'parent')
    .map(({ path }) => resolveLinks(path).real)
  const readOnly = [
    ...layers.filter(({ site }) => !site),
    ...draft.listed.filter(({ isReadOnly }) => isReadOnly),
  ]
  const trees = [...readOnly.map(({ path }) => path), ...inputs, ...draft.skipped]
  const linked = [...selection.links.values()].map(({ real }) => real)
  // The files below such a link are copied under its name.
  const copied = [...selection.links.values()].filter((link) => link.place === 'inside')
  const entered = [...trees, ...copied.map(({ real }) => real)]
  const used = [...named, ...trees, ...draft.writable, ...selection.files.keys(), ...linked]
  const path =
    used.find((one) => isUnder(one, noExport)) ?? noExport.find((one) => isUnder(one, entered))
  if (path === undefined) return
  const subject = noExport.find((one) => isInside(path, one))!
  const [key, code] = licensedPaths.includes(subject)
    ? (['licensed_modules', 'software_licensed'] as const)
    : (['no_export', 'no_export'] as const)
  const text = `${subject} must not leave this site (data.${key})`
  if (!mayStay)
    throw staying(
      { code, subject },
      `${text}, but the job uses it, so it can run only here`,
      'no_export',
    )
  draft.obstacles.unshift({ text, cause: { code, subject } })
}
