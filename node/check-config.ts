// Implements `gridnode config check`, which validates a config file together with the other files
// of its config. It needs no site or daemon, and writes nothing.

import { existsSync, realpathSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import {
  configFileName,
  loadConfig,
  localMachine,
  parseSources,
  type Config,
} from './config/config.ts'
import { exposedPasswords, requireProtected } from './config/files/permissions.ts'
import {
  configFiles,
  fragmentPattern,
  includeName,
  isSameFile,
  readInitDefaults,
  readSources,
  readText,
  siteConfigFiles,
  type ConfigFiles,
} from './config/files/sources.ts'
import { whyUnusable } from './config/files/usable.ts'
import { appliedDefaults, initDefaults } from './config/text.ts'
import { renamingAdvice } from './migrations/config-keys.ts'
import { checkLicensedModules } from './monitoring/names/licensed-modules.ts'
import type { KnownNames } from './monitoring/names/lookups.ts'
import { unknownNames } from './monitoring/names/unknown-names.ts'
import { whyProgramUnusable, whyUnusableIn } from './open-driver.ts'
import { becomeOwner } from './site/enrollment/directory-owner.ts'
import { isSite } from './site/enrollment/existing-site.ts'
import { readMembershipFile } from './site/enrollment/membership-file.ts'
import { missingScheduler } from './site/enrollment/planned-config.ts'
import { Problem } from './system/failure.ts'

/** All paths are absolute. */
interface CheckOptions {
  readonly file: string
  /** The path at which `file` will be installed. */
  readonly as?: string | undefined
  /** A data directory. If its site uses this config, the config must also suit that site. */
  readonly directory: string
  /** Reports names that appear to be misspelled as warnings instead of errors. */
  readonly allowUnknown?: boolean
  /** Asks the daemon of `directory`. Never rejects. */
  readonly knownNames?: () => Promise<KnownNames>
}

interface Checked {
  readonly site: string
  /** In the order in which they are merged. */
  readonly files: readonly string[]
  readonly ignored: readonly string[]
  /** The values that come from init instead of these files, as `key = value`. */
  readonly defaults: readonly string[]
  readonly warnings: readonly string[]
}

/**
 * If a site uses the config, root continues as its account, which must be able to read the files.
 * @throws Problem with the errors
 */
export async function checkConfig(options: CheckOptions): Promise<Checked> {
  const { file, as, directory } = options
  const own = join(directory, configFileName)
  if (file === own) siteConfigFiles(own)
  const text = readText(file)
  const { files, target } = filesOf(options)
  const uid = isSameFile(own, files.main) ? statSync(directory).uid : undefined
  const isInstalled =
    as === undefined &&
    (uid !== undefined || target !== files.main || basename(file) === configFileName)
  // The mode of a temporary copy says nothing about the installed file.
  const except = isInstalled ? undefined : target
  if (uid !== undefined) becomeOwner(directory)
  // Other users cannot read the site's files.
  const hasSite = uid !== undefined && [0, uid].includes(process.geteuid!())
  const sources = readSources(files, (one) => (one === except ? text : readText(one)))
  const defaults = hasSite && isSite(directory) ? readInitDefaults(directory) : initDefaults()
  const loaded = parseSources(sources, localMachine(), defaults)
  const { config } = loaded
  requireProtected(files, { uid, directory, except })
  const why =
    whyUnusable(config) ??
    whyProgramUnusable(config) ??
    (hasSite ? whyUnsuitable(config, directory) : undefined)
  if (why !== undefined) throw new Problem('config', why)
  const isOwnName = readMembershipFile(directory)?.site === config.site.name
  const isUnused = isOwnName && isInstalled && uid === undefined
  const noScheduler = missingScheduler(loaded)
  // Another user cannot tell which defaults an existing site has.
  const knowsDefaults = hasSite || uid === undefined
  return {
    site: config.site.name,
    files: sources.map((one) => one.file),
    ignored: files.ignored,
    defaults: knowsDefaults ? appliedDefaults(sources, loaded.text) : [],
    warnings: [
      ...(noScheduler === undefined ? [] : [noScheduler]),
      ...(isUnused
        ? [`the site in ${directory} does not use these files; see 'gridnode help init'`]
        : []),
      ...sources.flatMap(renamingAdvice),
      ...exposedPasswords(sources.filter((one) => one.file !== except)),
      ...(await nameWarnings(config, isOwnName ? await options.knownNames?.() : {}, options)),
    ],
  }
}

/** Returns the files of a site's config as one, for `config show`. @throws Problem */
export function mergedConfig(directory: string): string {
  return loadConfig(join(directory, configFileName)).text
}

/** Lists the files as they will be after the installation. `target` is the checked one among them. */
function filesOf({ file, as: path = file, directory }: CheckOptions): {
  readonly files: ConfigFiles
  readonly target: string
} {
  const name = basename(path)
  if (basename(dirname(path)) !== includeName) {
    const files = configFiles(path)
    return { files, target: files.main }
  }
  if (!fragmentPattern.test(name)) {
    throw new Problem('config', `${path} would not be read; expected a file named NAME.toml`)
  }
  const parent = dirname(dirname(path))
  const files = configFiles(mainIn(parent, directory), name)
  if (existsSync(parent) && !isSameFile(parent, dirname(files.main))) {
    throw new Problem('config', `${path} would not be read; install it in ${files.include}`)
  }
  const target = join(files.include, name)
  // The temporary copy may be in the include directory.
  const others = (paths: readonly string[]): string[] =>
    paths.filter((one) => one === target || one !== file)
  const { fragments, ignored, unexpected } = files
  return {
    files: {
      ...files,
      fragments: others(fragments),
      ignored: others(ignored),
      unexpected: others(unexpected),
    },
    target,
  }
}

/** Returns the main file in `parent`. The site in `directory` may link to one with any name. */
function mainIn(parent: string, directory: string): string {
  const own = join(directory, configFileName)
  const isOwn = existsSync(own) && isSameFile(dirname(realpathSync(own)), parent)
  return isOwn ? own : join(parent, configFileName)
}

function whyUnsuitable(config: Config, directory: string): string | undefined {
  // Rejects an include directory that the daemon cannot list, or would not read.
  siteConfigFiles(join(directory, configFileName))
  const site = readMembershipFile(directory)?.site
  // A secret is installed in `keys/` only after init.
  if (site === undefined) return undefined
  if (site !== config.site.name) return `a site cannot be renamed; set site.name back to ${site}`
  return whyUnusableIn(config, directory)
}

/** @throws Problem if a name appears to be misspelled */
async function nameWarnings(
  config: Config,
  known: KnownNames | undefined,
  { allowUnknown }: CheckOptions,
): Promise<string[]> {
  const names = [...(await checkLicensedModules(config)), ...(await unknownNames(config, known))]
  const misspelled = names.filter(({ verdict }) => verdict === 'misspelled')
  if (allowUnknown || misspelled.length === 0) return names.map(({ text }) => text)
  const lines = misspelled.map(({ text }) => `  ${text}\n`).join('')
  throw new Problem(
    'config',
    `names in the config appear to be misspelled:\n${lines}If they are correct, add --allow-unknown.`,
  )
}
