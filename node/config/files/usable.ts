// Finds the reasons why a daemon would reject a valid config, as far as they are known without a
// running scheduler. Startup, reload, `init` and `config check` share these checks.

import { hasOwnNodes, traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Config } from '../config.ts'
import type { ListenAddress } from '../fields.ts'
import { whyFailoverUnsafe } from '../isolation.ts'

/** What the running driver can do. */
interface Executor {
  readonly isSandboxed: boolean
  readonly hasAccounts: boolean
}

/** Returns why the keys cannot work together. Without `executor`, assumes the best machine. */
export function whyUnusable(config: Config, executor?: Executor): string | undefined {
  const { scheduler, accounts } = config
  const unsafe = portConflict(config) ?? whyFailoverUnsafe(config, executor?.isSandboxed ?? true)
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

interface Listener extends ListenAddress {
  readonly key: string
}

function portConflict(config: Config): string | undefined {
  const listeners = config.network.listen.map((address): Listener => {
    const [, , host = '', , port] = address.split('/')
    return { key: 'network.listen', host, port: Number(port) }
  })
  for (const section of ['console', 'ledger', 'metrics'] as const) {
    const { listen } = config[section]
    if (listen === 'off' || listen.port === 0) continue
    const key = `${section}.listen`
    const other = listeners.find((one) => overlaps(one, listen))
    if (other) return `${key} and ${other.key} both use port ${listen.port}; change one`
    listeners.push({ key, ...listen })
  }
  return undefined
}

function overlaps(a: ListenAddress, b: ListenAddress): boolean {
  if (a.port !== b.port || a.host.includes(':') !== b.host.includes(':')) return false
  return a.host === b.host || [a, b].some(({ host }) => host === '0.0.0.0' || host === '::')
}
