// [EXPORT-8] Proposes `data.export_software` and `data.licensed_modules` from the site's module trees.

import { homedir } from 'node:os'
import { compareBytes } from '../../protocol/base/ids.ts'
import { licenseOf } from '../../protocol/rules/jobs/platform/home-software.ts'
import { ancestorsOf, isInside, systemDirectories } from '../../protocol/rules/jobs/roots.ts'
import { prefixOf, readModuleTree, type SiteModule } from './module-tree.ts'
import { realPathAt } from './site-files.ts'

export interface ExportProposal {
  readonly exportedSoftware: readonly string[]
  readonly licensedModules: readonly string[]
}

/** Their licenses are known to restrict copies. */
export const restricted =
  `abaqus adf amber ams ansys aocc arm-forge castep cce cfx charmm comsol converge
  cplex cryosparc crystal cst ddt dorado fhi-aims fluent forge freesurfer
  g09 g16 gamess gaussian gaussview gurobi guppy
  icc iccifort idl ifort intel jaguar knitro linaro-forge ls-dyna lsdyna lumerical maple
  mathematica matlab modeller molcas molpro mosek nag namd nastran nvhpc orca pgi q-chem qchem rosetta sas
  schrodinger spss star-ccm starccm stata tecplot terachem totalview turbomole vasp vmd wien2k`.split(
    /\s+/,
  )
const treeNames = /\/(apps?|applications|sw|soft(ware)?|easybuild|spack|ohpc)$/i
/** Each takes up to a second. The text of the other modulefiles names most of their paths. */
const [samplesMax, evaluationsMax] = [3, 15]
const treesMax = 32

/** @throws if the login shell does not finish */
export async function proposeExport(profile?: string): Promise<ExportProposal> {
  let samples = 0
  const { system, modules } = await readModuleTree({
    profile,
    evaluationsMax,
    isWanted: () => samples++ < samplesMax,
  })
  const own = modules.filter(
    ({ directory }) => system === '' || !isInside(directory, realPathAt(system) ?? system),
  )
  const named = new Set([
    ...(own.length > 0 ? [system] : []),
    ...own.flatMap((one) => [one.directory, ...treesOf(one)]),
  ])
  const paths = new Set(
    [...named]
      .flatMap((path) => (path && realPathAt(path)) || [])
      .map((path) => ancestorsOf(path).find((one) => treeNames.test(one)) ?? path)
      .filter(
        (path) =>
          !systemDirectories.test(path) && !isInside(path, '/cvmfs') && !isInside(homedir(), path),
      ),
  )
  const names = [...new Set(own.map(({ name }) => name))].join('/')
  return {
    exportedSoftware: [...paths]
      .filter((path) => !ancestorsOf(path).some((one) => paths.has(one)))
      .slice(0, treesMax)
      .sort(compareBytes),
    licensedModules: restricted.filter((entry) => licenseOf(names, [entry])),
  }
}

/** Returns a sentence and the keys of [data], or nothing for a site without modules. */
export function proposalLines(proposal: ExportProposal): string[] {
  const keys = proposedKeys(proposal).map((pair) => pair.join(' = '))
  const heading =
    "Jobs can take this site's modules to other sites. If the module system is in /usr, those " +
    "sites need it too, unless you run 'gridnode admin publish-system'. To send modules, add each one whose " +
    'license forbids copies to this proposal, and set it in [data]:'
  return keys.length === 0 ? [] : [heading, ...keys]
}

export function proposedKeys({
  exportedSoftware,
  licensedModules,
}: ExportProposal): [name: string, value: string][] {
  const list = (values: readonly string[]): string =>
    `[${values.map((one) => JSON.stringify(one)).join(', ')}]`
  if (exportedSoftware.length === 0) return []
  return [
    ['export_software', list(exportedSoftware)],
    ['licensed_modules', list(licensedModules)],
  ]
}

/** Returns the directories above those that are named after the module. */
function treesOf({ name, settings }: SiteModule): string[] {
  return settings
    .filter(({ variable }) => /^((LD_LIBRARY_)?PATH|root|prefix)$/.test(variable))
    .map(({ path }) => {
      const above = [...ancestorsOf(path), path]
      const at = above.findIndex((one) => licenseOf(one, [name.split('/')[0]!]))
      // A top-level directory such as /opt has other things too.
      return at < 0 ? prefixOf(path) : above[at > 2 ? at - 1 : at]!
    })
}
