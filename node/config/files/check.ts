// Implements `gridnode config check`, which validates a config file together with the other files
// of its config. It needs no site or daemon, and writes nothing.

import { existsSync, realpathSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { readMembershipFile } from '../../site/enrollment/membership-file.ts'
import { Problem } from '../../system/failure.ts'
import { configFileName, localMachine, parseSources, type Config } from '../config.ts'
import { initDefaults } from '../text.ts'
import { requireProtected } from './permissions.ts'
import {
  configFiles,
  fragmentPattern,
  includeName,
  isSameFile,
  readInitDefaults,
  readSources,
  readText,
  siteConfigFiles,
} from './sources.ts'
import { whyProgramUnusable, whyUnusable, whyUnusableIn } from './usable.ts'

/** All paths are absolute. */
interface CheckOptions {
  readonly file: string
  /** The path at which `file` will be installed. */
  readonly as?: string | undefined
  /** A data directory. If its site uses this config, the config must also suit that site. */
  readonly directory: string
}

interface Checked {
  readonly site: string
  /** In the order in which they are merged. */
  readonly files: readonly string[]
  readonly ignored: readonly string[]
  readonly warnings: readonly string[]
}

/** @throws Problem with the errors */
export async function checkConfig({ file, as, directory }: CheckOptions): Promise<Checked> {
  const text = readText(file)
  const path = as ?? file
  const own = join(directory, configFileName)
  const isFragment = basename(dirname(path)) === includeName
  if (isFragment && !fragmentPattern.test(basename(path))) {
    throw new Problem('config', `${path} would not be read; expected a file named NAME.toml`)
  }
  const files = isFragment ? configFiles(mainOf(path, own), basename(path)) : configFiles(path)
  const replaced = isFragment ? join(files.include, basename(path)) : files.main
  if (isFragment && replaced !== path && !isSameFile(dirname(path), files.include)) {
    throw new Problem('config', `${path} would not be read; install it in ${files.include}`)
  }
  // The temporary copy may be in the include directory.
  const isOther = (one: string): boolean => one === replaced || one !== file
  const sources = readSources(
    {
      ...files,
      fragments: files.fragments.filter(isOther),
      unexpected: files.unexpected.filter(isOther),
    },
    (one) => (one === replaced ? text : readText(one)),
  )
  const stats = isSameFile(own, files.main) ? statSync(directory) : undefined
  // Other users cannot read the site's files.
  const hasSite = stats !== undefined && [0, stats.uid].includes(process.geteuid!())
  const defaults = hasSite ? readInitDefaults(directory) : initDefaults()
  const { config } = parseSources(sources, localMachine(), defaults)
  const isInstalled = as === undefined && (isFragment || basename(file) === configFileName)
  requireProtected(files, {
    uid: stats?.uid,
    directory,
    except: isInstalled ? undefined : replaced,
  })
  const why =
    whyUnusable(config) ??
    whyProgramUnusable(config) ??
    (hasSite ? whyUnsuitable(config, directory) : undefined)
  if (why !== undefined) throw new Problem('config', why)
  const warnings: string[] = []
  return {
    site: config.site.name,
    files: sources.map((one) => one.file),
    ignored: files.ignored.filter(isOther),
    warnings,
  }
}

/** Returns the main file of a fragment. That of the site, `own`, may link to any name. */
function mainOf(fragment: string, own: string): string {
  const parent = dirname(dirname(fragment))
  const isOwn = existsSync(own) && isSameFile(dirname(realpathSync(own)), parent)
  return isOwn ? own : join(parent, configFileName)
}

function whyUnsuitable(config: Config, directory: string): string | undefined {
  siteConfigFiles(join(directory, configFileName))
  const site = readMembershipFile(directory)?.site ?? config.site.name
  if (site !== config.site.name) return `a site cannot be renamed; set site.name back to ${site}`
  return whyUnusableIn(config, directory)
}
