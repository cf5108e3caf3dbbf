// [MISS-3] Lists the paths on which no result depends. Each group states why.

import { isInside } from '../../../../protocol/rules/jobs/roots.ts'

const anywhere = [
  // Python checks bytecode against its source, and compiles it again if it is absent.
  /\/__pycache__(\/|$)/,
  // The temporary files of the copy-back and of NFS, and the view settings of the Finder.
  /\/(\.gridnode-part-[^/]*|\.nfs[\da-f]{16,}|\.DS_Store)$/,
  // Only the process that runs a workflow acts on these, and not its steps.
  /\/\.snakemake\/(locks|log|incomplete|metadata|tmp\.[^/]+)(\/|$)/,
  // Only an installation of packages changes this, and such a job stays at its home.
  /\/conda-meta\/history$/,
]

const inHome = [
  // Caches that a program validates or names by their source, and rebuilds if they are absent.
  `.ccache .cache/ccache .cache/go-build .nv .triton .cupy .numba .cache/pip .fontconfig
    .cache/fontconfig .cache/matplotlib .cache/snakemake/snakemake/source-cache/runtime-cache`,
  // The state of sessions and terminals, and of gridnode itself.
  `.inputrc .terminfo .Xauthority .bash_logout .bash_history .python_history .lesshst .viminfo
    .wget-hsts .oracle_jre_usage .parallel/tmp .parallel/will-cite .parallel/runs-without-willing-to-cite
    .local/state/gridnode .cache/gridnode`,
  // The submission has resolved the variables, modules and environments that these select.
  `.modulerc .modulerc.lua .lmodrc.lua
    .lmod.d .config/lmod .cache/lmod .module .condarc .config/conda .conda/environments.txt
    .conda/pkgs .conda/aau_token .mambarc .mamba/pkgs`,
  // These select the partitions and networks of one cluster.
  '.slurm .openmpi .pmix .prte',
].flatMap((group) => group.split(/\s+/))

/** Returns whether no result can depend on an absolute path, or on anything below it. */
export function isHarmless(path: string, home: string): boolean {
  if (anywhere.some((pattern) => pattern.test(path))) return true
  return path.startsWith(`${home}/.`) && inHome.some((name) => isInside(path, `${home}/${name}`))
}

/** Programs test for such directories as `~/.cache` only to create them, and then look up their own files. */
export function isContainer(path: string, home: string): boolean {
  return [...inHome, '.local/share', '.config/matplotlib', '.conda/envs'].some((name) =>
    isInside(`${home}/${name}`, path),
  )
}

const upkeep = [
  // The caches of Fontconfig, conda, Julia and Hugging Face, and their locks.
  /^\/(var\/cache|pkgs|compiled)\/|\/\.(cache|locks|no_exist)(\/|$)/,
  // conda tests whether it could create an environment, and Julia logs which ones it uses.
  /\/(\.conda_envs_dir_test|logs\/\w+_usage\.toml[^/]*)$/,
  // Activating conda's R runs `R CMD javareconf`, and ignores its failure.
  /\/lib\/R\/etc\/(Makeconf|ldpaths)[^/]*$/,
]

/** [HOST-5] Returns whether programs write to this path of an installation unasked, and can do without. */
export function isUpkeep(below: string): boolean {
  return upkeep.some((pattern) => pattern.test(below))
}
