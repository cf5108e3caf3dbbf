// [VAR-7] Recognizes the variables that locate a site's software and storage.

import { searchPathNames } from './job-variables.ts'

export const moduleNames = new RegExp(
  '^(BASH_ENV|ENV|FPATH|MODULE(PATH.*|SHOME|RCFILE|_VERSION.*)|' +
    '_*(MODULES|LMOD)_.*|LOADEDMODULES.*|_LMFILES_.*|_ModuleTable.*|.*_modshare|' +
    'BASH_FUNC_(module|ml|_module_raw|switchml|scl)(%%|\\(\\)))$',
)
/** Module systems set these for ksh, but they are also common names of parameters. */
export const parameterNames = /^(ENV|FPATH)$/
/** Variables that describe software which is installed at a site. */
export const installationNames = new RegExp(
  '^(_?CONDA_.*|_CE_.*|MAMBA_.*|VIRTUAL_ENV.*|PYTHONHOME|' +
    'LD_PRELOAD|ZDOTDIR|EB(ROOT|VERSION|DEVEL).*|SPACK_.*|LSF_.*|OPAL_PREFIX|' +
    'BASH_FUNC_(_*conda.*|_*mamba.*|_?spack.*|which)(%%|\\(\\)))$',
)
export const scratchNames = /^((LOCAL_|P|C)?SCRATCH|SCRATCH_?DIR)$/

/** Returns whether the variable describes the location of a site's software or storage. */
export function isSiteVariable(name: string): boolean {
  return [moduleNames, installationNames, searchPathNames, scratchNames].some((names) =>
    names.test(name),
  )
}

export function isModuleVariable(name: string): boolean {
  return moduleNames.test(name) && !parameterNames.test(name)
}

/** Returns whether the variable names storage that outlasts a task, and that other nodes see. */
export function isSharedScratch(name: string): boolean {
  return scratchNames.test(name) && !name.startsWith('LOCAL_')
}
