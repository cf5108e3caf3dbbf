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

/** What programs write to a home directory unasked, and create again if it is missing. */
const homeCaches = `.cache .ccache .nv .triton .cupy .numba .theano .pytensor .parallel .lmod.d
  .java .oracle_jre_usage .fontconfig .matplotlib .config/matplotlib .keras/keras.json
  .keras/datasets .astropy/cache .conda/pkgs .conda/environments.txt .mamba/pkgs .npm
  .m2/repository .gradle .cargo/registry .julia/compiled .julia/logs .apptainer .singularity
  .ipython .local/share/jupyter/runtime .dbus .pki .Xauthority .wget-hsts .lesshst .viminfo
  .bash_history .python_history`.split(/\s+/)

export function isHomeCache(home: string, absolute: string): boolean {
  if (!absolute.startsWith(`${home}/.`)) return false
  const below = `${absolute.slice(home.length + 1)}/`
  return homeCaches.some((one) => below.startsWith(`${one}/`))
}

/** Returns the entry of /tmp that contains the job's directory. Its files are not temporary. */
export function projectInTmp(seenAt: string): string | undefined {
  return /^\/tmp\/[^/]+(?=\/.)/.exec(seenAt)?.[0]
}
