// [MISS-3] Classifies a path that exists at the home and that a task did not find.

import { basename } from 'node:path'
import { isHomeCache } from '../../../protocol/rules/jobs/data/outside-writes.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { isOwn, statusOf } from '../../submit/local-paths.ts'
import { isUnder } from '../../submit/share/share-draft.ts'
import { installationAbove } from '../../submit/software/installation-above.ts'

/** When the path counts: `always`, if the task `failed`, if a command was `not_found`, or `never`. */
export type Weight = 'always' | 'failed' | 'not_found' | 'never'

export interface Surroundings {
  readonly home: string
  readonly layers: readonly string[]
  /** The entries of the submitter's PATH and similar variables, which every host probes. */
  readonly searched: readonly string[]
  /** The directories that the task has created. */
  readonly created: readonly string[]
}

const words = (text: string): string[] => text.split(/\s+/)

/** Every step creates this directory. Its entries are downloads, except for `runtime-cache`. */
const snakemakeSources = '.cache/snakemake/snakemake/source-cache'
/** Settings of shells and tools, and private caches, that do not determine a job's results. */
const toolSettings = words(`.bash_login .bash_logout .zshenv .zprofile .zlogin .tcshrc .login .kshrc
  .inputrc .terminfo .modulerc .modulerc.lua .lmodrc.lua .lmod.d .config/lmod .cache/lmod .module
  .slurm .openmpi .pmix .prte .conda .condarc .config/conda .mamba .mambarc
  .pip .config/pip .cache/pip .fonts .fonts.conf .fonts.conf.d .fontconfig .config/fontconfig
  .cache/fontconfig .cache/matplotlib .local/share/fonts .local/state/gridnode .nv .Xauthority
  .ipython .parallel .wget-hsts .python_history .bash_history .lesshst .viminfo .oracle_jre_usage
  .ccache .cache/ccache .cache/go-build .triton .cupy .numba ${snakemakeSources}/runtime-cache`)
/** Programs look for these on the way to their own files. */
const containers = words('.cache .config .local .local/share .local/state')
/** A program that needs a package, a credential or a setting from these fails without it. */
const librariesAndLogins = words(`.local/lib .local/lib64 R .R .Rprofile .Renviron perl5 .ssh .netrc
  .curlrc .wgetrc .config/go .gitconfig .config/git`)
const neverRead = /\/(__pycache__|conda-meta|share\/(man|info|doc))(\/|$)/
const siteSoftware = /^\/(opt|app[sl]?|sw|soft(ware)?|spack|cvmfs|nix|gnu|snap|var)(\/|$)/
const moduleFiles = /\/(modulefiles|modules|lmod)(\/|$)/i

export function weightOf(path: string, around: Surroundings): Weight {
  const { home, layers, searched, created } = around
  const inHome = (names: readonly string[]): string[] => names.map((name) => `${home}/${name}`)
  const status = statusOf(path)
  if (neverRead.test(path) || isUnder(path, inHome(toolSettings))) return 'never'
  if (inHome(containers).includes(path)) return 'never'
  if (isHomeCache(home, path) && isInside(`${home}/${snakemakeSources}`, path)) return 'never'
  if (searched.includes(path)) return 'not_found'
  if (isUnder(path, [...layers, ...inHome(librariesAndLogins)])) return 'failed'
  if (isHomeCache(home, path)) {
    const isRefilled = created.some(
      (one) => isInside(path, one) && !inHome(containers).includes(one),
    )
    return isRefilled ? 'failed' : 'always'
  }
  if (isOwn(status) || isInside(path, home)) return 'always'
  // Each site has its own software, and its own directories at the top.
  if (moduleFiles.test(path)) return 'never'
  if (!siteSoftware.test(path) && installationAbove(path) === undefined) return 'always'
  return status?.isFile() && !basename(path).startsWith('.') ? 'failed' : 'not_found'
}

/** Returns whether no result can depend on the path. */
export function isHarmless(path: string, home: string): boolean {
  return neverRead.test(path) || toolSettings.some((name) => isInside(path, `${home}/${name}`))
}
