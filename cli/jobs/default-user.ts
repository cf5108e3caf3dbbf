// Selects the user whose jobs a command lists or searches by name.

import type { Context } from '../base/command.ts'
import { isSharedSite } from '../base/identify.ts'

/** Returns the user whose jobs are listed by default, or undefined for all users. */
export async function defaultUser(context: Context): Promise<string | undefined> {
  const { args, directory, terminal } = context
  const isChosen = args.flag('all-users') || args.value('user') !== undefined
  if (isChosen || !(context.client().remote || isSharedSite(directory))) return undefined
  if ((await context.client().call('GET /v1/info')).showsAllJobs) return undefined
  return (await import('../base/user-key.ts')).userName(terminal)
}
