// Defines where a host stores what a task writes outside its directory and its roots, and which of
// these writes are temporary [ROOT-5].

import { reservedName } from '../manifest.ts'

/** Relative to the task's directory. The task sees it empty, so that `cp -r . ..` terminates. */
export const outsideDirectory = `${reservedName}/outside`
/** Has the files at their absolute paths. */
export const outsideFiles = `${outsideDirectory}/files`
/**
 * Lists the absolute paths of the mount points and links that the host has created among those
 * files, each followed by a NUL byte. An entry that starts with `~` names a home directory. One
 * that starts with `@` has a link of the job's roots: its path, a newline and its target.
 */
export const outsideList = `${outsideDirectory}/list`

/** The value of HOME if neither the job nor its account has one. It is no path at the job's home. */
export const substituteHome = '/gridnode-home'

/**
 * The one list of what programs write to a home directory unasked, and derive again if it is absent.
 * A host discards these, and no result depends on them. An entry must hold no settings or downloaded data.
 */
export const homeCaches = [
  // Compiled code, indexes and packages, which a program validates or names by their source.
  `.ccache .nv .triton .cupy .numba .theano .pytensor .fontconfig .java/fonts .lmod.d/.cache
    .npm/_cacache .conda/pkgs .mamba/pkgs .julia/compiled .apptainer/cache .singularity/cache`,
  `ccache go-build pip uv conda mamba fontconfig matplotlib numba torch/kernels lmod gridnode
    huggingface/hub/.locks huggingface/hub/version.txt
    snakemake/snakemake/source-cache/runtime-cache`.replaceAll(/\S+/g, '.cache/$&'),
  // The traces of sessions.
  `.Xauthority .dbus .bash_history .python_history .lesshst .viminfo .wget-hsts .oracle_jre_usage
    .parallel/tmp .parallel/runs-without-willing-to-cite .conda/environments.txt .conda/aau_token
    .npm/_logs .julia/logs .local/share/jupyter/runtime`,
  'db log pid security history.sqlite history.sqlite-journal startup/README'.replaceAll(
    /\S+/g,
    '.ipython/profile_default/$&',
  ),
].flatMap((group) => group.split(/\s+/))

export function isHomeCache(home: string, absolute: string): boolean {
  if (!absolute.startsWith(`${home}/.`)) return false
  const below = `${absolute.slice(home.length + 1)}/`
  return homeCaches.some((one) => below.startsWith(`${one}/`))
}

/** Returns whether a directory such as `~/.cache` is on the way to a cache. */
export function containsHomeCache(home: string, absolute: string): boolean {
  return absolute !== home && homeCaches.some((one) => `${home}/${one}`.startsWith(`${absolute}/`))
}

/** Returns the entry of /tmp that contains the job's directory. Its files are not temporary. */
export function projectInTmp(seenAt: string): string | undefined {
  return /^\/tmp\/[^/]+(?=\/.)/.exec(seenAt)?.[0]
}
