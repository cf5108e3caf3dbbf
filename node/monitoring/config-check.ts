// Checks whether the daemon could start with the config file as it is on disk now.

import { clip } from '../../protocol/base/clip.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { ConfigProblem, readConfig, type Config } from '../config/config.ts'
import { messageOf } from '../system/failure.ts'

/**
 * Returns the first error as one line, or undefined.
 *
 * @param refusal returns why a valid config is unusable at this site
 */
export function checkConfigFile(
  path: string,
  site: SiteName,
  refusal: (config: Config) => string | undefined,
): string | undefined {
  try {
    const config = readConfig(path)
    return config.site.name === site ? refusal(config) : `site.name must remain ${site}`
  } catch (error) {
    if (!(error instanceof ConfigProblem)) return clip(messageOf(error), 400)
    const { file, line, key, message } = error.faults[0]!
    const more = error.faults.length > 1 ? ` (+${error.faults.length - 1})` : ''
    const place = file === path ? `line ${line}` : `${file}:${line}`
    return clip(`${place}: ${key === '' ? '' : `${key}: `}${message}`, 400) + more
  }
}
