// Finds the reasons why a daemon would reject a valid config, as far as they are known without a
// running scheduler. Startup, reload, `init` and `config check` share these checks.

import { hasOwnNodes, traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { checkSignOnUsable } from '../../console/sign-on/secret.ts'
import { checkProgram } from '../../host/bidder.ts'
import { whyMisplaced } from '../cluster.ts'
import type { Config } from '../config.ts'
import { whyFailoverUnsafe } from '../isolation.ts'

/** What the running driver can do. */
interface Executor {
  readonly isSandboxed: boolean
  readonly hasAccounts: boolean
}

/** Returns why the keys cannot work together. Without `executor`, assumes the best machine. */
export function whyUnusable(config: Config, executor?: Executor): string | undefined {
  const { scheduler, accounts } = config
  const unsafe = whyFailoverUnsafe(config, executor?.isSandboxed ?? true)
  if (unsafe !== undefined || accounts.map.length === 0) return unsafe
  const { title, sandbox } = traitsOf(scheduler.kind)
  if (sandbox === 'pod') return 'pods do not run under job accounts; remove accounts.map'
  if (!hasOwnNodes(scheduler.kind)) return `${title} runs no tasks; remove accounts.map`
  const mayHaveAccounts = scheduler.kind !== 'embedded' || scheduler.sandbox !== 'none'
  return (executor?.hasAccounts ?? mayHaveAccounts)
    ? undefined
    : 'with the embedded executor, accounts.map requires a daemon that runs as root and the ' +
        'bubblewrap sandbox; provide both, or remove accounts.map'
}

/** Returns why a program that the config names cannot run on this machine. */
export function whyProgramUnusable({ bidder, notify }: Config): string | undefined {
  return (
    checkProgram(bidder, 'market.bidder') ??
    checkProgram(notify.run, 'notify.program') ??
    checkProgram(notify.mail, 'notify.mail')
  )
}

/** Returns why the config cannot be used with this data directory. */
export function whyUnusableIn(config: Config, directory: string): string | undefined {
  return checkSignOnUsable(directory, config.signOn) ?? whyMisplaced(config, directory)
}
