// Recognizes the files that are not sent with a job unless the user names them: keys, credentials
// and shell start-up files. Their names decide here, and their content in ../secrets/.

import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, resolve } from 'node:path'
import { isCredentialName } from '../../../node/packing/private-files.ts'
import { reservedName } from '../../../protocol/rules/jobs/manifest.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { hasStartupName } from '../../../protocol/scripts/shell/startup-files.ts'
import { configDirectory } from '../../base/site-selection.ts'
import type { Terminal } from '../../base/terminal.ts'
import { resolveLinks, statusOf } from '../local-paths.ts'
import { openInspection, type Inspection } from '../secrets/inspect-files.ts'
import { toilVariables } from '../secrets/worker-files.ts'
import { entriesOf } from '../software/file-lookup.ts'

/** `own_key`: gridnode's keys and tokens, with which any host could act as the user. */
type Privacy = 'own_key' | 'credential' | 'startup'

export const credentialReason = 'it may contain credentials'
/** A job may fail without such a file, so more are named than of other omitted files. */
export const credentialsNamedMax = 50

/** Relative to the home directory. Programs keep logins among their settings. */
const homeCredentials = new RegExp(
  '^\\.(config|pki|mozilla|thunderbird|gsutil|mc|jupyter|continuum|m2/settings\\.xml|' +
    'cargo/credentials(\\.toml)?|local/(state|share/(keyrings|jupyter/runtime))|' +
    'cache/(gridnode|huggingface/(token|stored_tokens))|huggingface|nextflow/(scm|secrets|config)|' +
    'julia/servers|(apptainer|singularity)/(keys|sypgp|remote\\.yaml|docker-config\\.json))(/|$)',
)

/** Relative to the home directory. Users move these to other file systems, and leave links. */
const linkedDirectories = ['.cache/huggingface', '.local/share', '.local/state']

export const gitSettings = [
  '.gitconfig',
  ...['config', 'ignore', 'attributes'].map((name) => `.config/git/${name}`),
]
export const pythonSettings = ['.config/matplotlib/matplotlibrc', '.keras/keras.json']

/** Hidden files of the home directory that change results. Their content decides, as for other files. */
const sentSettings = ['.Renviron', '.Rprofile', ...gitSettings, ...pythonSettings]

export interface PrivatePaths {
  /** Classifies a real path by its name. */
  privacyOf(path: string): Privacy | undefined
  /** Starts to classify the files at or below a real path by their content. */
  inspect(root: string): Inspection
  /** Returns a real path, and its names through the hidden links of the home directory. */
  namesOf(path: string): readonly string[]
  /** Whether `--in` or `--share` names a real path itself. */
  isDeclared(path: string): boolean
}

/**
 * @param home the real path of HOME
 * @param inputs the paths that `--in` or `--share` names, which are sent even if they look like credentials
 */
export function openPrivatePaths(
  home: string,
  terminal: Terminal,
  inputs: readonly string[] = [],
): PrivatePaths {
  const { GRIDNODE_USER_KEY: key, GRIDNODE_TOKEN_FILE: token } = terminal.env
  // In a task, the token is among the files of the host [CHILD-2].
  const ofTask = token && basename(dirname(token)) === reservedName && dirname(token)
  const ownKeys = [configDirectory(terminal), key, ofTask || token]
    .flatMap((path) => (path ? resolve(terminal.cwd, path) : []))
    .filter((path) => existsSync(path))
    .map((path) => realpathSync(path))
  const links = [...entriesOf(home, /^\./), ...linkedDirectories.map((name) => `${home}/${name}`)]
    .map((path) => ({ path, real: resolveLinks(path).real }))
    .filter(({ path, real }) => real !== path && !isInside(home, real))
  const namesOf = (path: string): string[] => [
    path,
    ...links.flatMap((link) =>
      isInside(path, link.real) ? link.path + path.slice(link.real.length) : [],
    ),
  ]
  const permitted = inputs.map((path) => resolveLinks(path).real)
  const privacyOf = (path: string): Privacy | undefined => {
    if (ownKeys.some((one) => isInside(path, one))) return 'own_key'
    const names = namesOf(path)
    if (names.some(hasStartupName)) return 'startup'
    if (permitted.includes(path) && statusOf(path)?.isFile()) return undefined
    return names.some((one) => isCredential(home, one)) ? 'credential' : undefined
  }
  return {
    privacyOf,
    namesOf,
    isDeclared: (path) => permitted.includes(path),
    inspect: (root) => openInspection(root, terminal, permitted),
  }
}

/** Returns whether a real path is one of `sentSettings`. A task may read it, but never replace it. */
export function isSentSetting(
  { namesOf, home }: PrivatePaths & { readonly home: string },
  path: string,
): boolean {
  return namesOf(path).some((one) => sentSettings.some((name) => one === `${home}/${name}`))
}

function isCredential(home: string, path: string): boolean {
  const name = path.slice(path.lastIndexOf('/') + 1)
  const inHome = path.startsWith(`${home}/.`) ? path.slice(home.length + 1) : undefined
  if (inHome !== undefined && sentSettings.includes(inHome)) return false
  return (
    isCredentialName(path) ||
    path.endsWith(toilVariables) ||
    (inHome !== undefined && homeCredentials.test(inHome)) ||
    (inHome === name && (statusOf(path)?.isFile() ?? false))
  )
}
