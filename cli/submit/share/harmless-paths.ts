// [MISS-3] Lists the paths on which no result depends. Each group states why.

import { homeCaches, isHomeCache } from '../../../protocol/rules/jobs/data/outside-writes.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'

const anywhere = [
  // Python checks bytecode against its source, and compiles it again if it is absent.
  /\/__pycache__(\/|$)/,
  // Python's libraries fill these unasked, also below XDG_CACHE_HOME and in an installation.
  /\/\.?cache\/(fontconfig|matplotlib|numba)(\/|$)/,
  // The temporary files of the copy-back and of NFS, and the view settings of the Finder.
  /\/(\.gridnode-part-[^/]*|\.nfs[\da-f]{16,}|\.DS_Store)$/,
  // Only the process that runs a workflow acts on these, and not its steps.
  /\/\.snakemake\/(locks|log|incomplete|metadata|tmp\.[^/]+)(\/|$)/,
  // Only an installation of packages depends on these, and such a job stays at its home.
  /\/(conda-meta\/history|\.(conda|mamba)rc|\.conda_envs_dir_test)$/,
]

const settings = [
  // Those of terminals, and the state of gridnode itself.
  '.inputrc .terminfo .bash_logout .parallel/will-cite .local/state/gridnode',
  // The submission has resolved the variables, modules and environments that these select.
  '.modulerc .modulerc.lua .lmodrc.lua .lmod.d .config/lmod .module .config/conda',
  // These select the partitions and networks of one cluster.
  '.slurm .openmpi .pmix .prte',
].flatMap((group) => group.split(/\s+/))

const contained = [...homeCaches, ...settings, '.config/matplotlib', '.conda/envs', '.keras']

/** Returns whether no result can depend on an absolute path. */
export function isHarmless(path: string, home: string): boolean {
  if (anywhere.some((pattern) => pattern.test(path))) return true
  if (!path.startsWith(`${home}/.`)) return false
  const isSetting = settings.some((name) => isInside(path, `${home}/${name}`))
  return isSetting || isHomeCache(home, path) || isContainer(path, home)
}

/** Programs test for such directories as `~/.cache` only to create them, and then look up their own files. */
function isContainer(path: string, home: string): boolean {
  return contained.some((name) => isInside(`${home}/${name}`, path))
}

const upkeep = [
  // The caches of conda, Julia and Hugging Face, and their locks.
  /^\/(pkgs|compiled)(\/|$)|\/\.(cache|locks|no_exist)(\/|$)/,
  // Julia logs which environments it uses.
  /\/logs\/\w+_usage\.toml[^/]*$/,
  // Activating conda's R runs `R CMD javareconf`, which derives these again.
  /\/lib\/R\/etc\/(Makeconf|ldpaths)[^/]*$/,
]

/** [HOST-5] Returns whether programs write to this path of an installation unasked, and can do without. */
export function isUpkeep(below: string): boolean {
  return upkeep.some((pattern) => pattern.test(below))
}
