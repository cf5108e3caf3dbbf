// Removes a personal site, and the files that its owner's commands have created [SETUP-6].

import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, join } from 'node:path'
import type { Context } from '../../../../base/command.ts'
import { holderOf } from '../../../../base/lock-file.ts'
import { pidOf } from '../../../../base/lock-holder.ts'
import { configDirectory, loginDirectories } from '../../../../base/site-selection.ts'
import { stateDirectory } from '../../../../base/state-directory.ts'
import { agentFiles } from '../../../../results/agent/agent-files.ts'
import { cancelRestarts } from '../../../../results/agent/restarts.ts'
import { openRecords } from '../../../../results/records.ts'
import type { Laptop } from './laptop.ts'

const listName = 'setup/user-directories'

/** The user's key and job records. They serve all sites that the account uses. */
const userDirectories = ({ terminal }: Context): string[] => [
  configDirectory(terminal),
  dirname(stateDirectory(terminal)),
]

/** Records which of them a new site is the first to use. */
export function claimUserDirectories(context: Context): void {
  const path = join(context.directory, listName)
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(
    path,
    userDirectories(context)
      .filter((one) => !existsSync(one))
      .join('\n'),
  )
}

export async function removeAll(
  context: Context,
  laptop: Laptop,
  request: { readonly isForced: boolean; readonly confirm: () => Promise<unknown> },
): Promise<void> {
  const { directory, terminal } = context
  const list = join(directory, listName)
  const claimed = existsSync(list) ? readFileSync(list, 'utf8').split('\n') : []
  const { removeSite } = await import('../../../../../node/remove-site.ts')
  await removeSite({ ...request, directory, warn: laptop.warn })
  cancelRestarts(context)
  const agent = holderOf(agentFiles(context).lock)
  if (agent?.liveness === 'alive' && pidOf(agent.version) > 0)
    process.kill(pidOf(agent.version), 'SIGKILL')
  const usesOtherSite =
    loginDirectories(terminal).length > 0 ||
    existsSync('/var/lib/gridnode') ||
    (existsSync(stateDirectory(terminal)) &&
      openRecords(terminal)
        .open()
        .some(({ node }) => node !== directory))
  for (const path of userDirectories(context).filter((one) => existsSync(one))) {
    if (claimed.includes(path) && !usesOtherSite) rmSync(path, { recursive: true, maxRetries: 3 })
    else laptop.warn(`${path} remains, because another site may need it`)
  }
  const caches = terminal.env['XDG_CACHE_HOME'] || join(homedir(), '.cache')
  rmSync(join(caches, 'gridnode'), { recursive: true, force: true })
}
