// Describes the isolation that applies to the guests of this site [ISOLATE-1] [ISOLATE-2]. Pure.

import type { ProbeCheck } from '../../../protocol/api/health.ts'
import { outboundAdvice, type Isolation } from '../../scheduler/isolation.ts'

interface IsolationFacts {
  /** Only for the embedded executor, which has tested each mechanism at startup. */
  readonly isolation?: Isolation | undefined
  readonly isBatch: boolean
  readonly hasSandbox: boolean
  readonly hasAccount: boolean
  /** Whether tasks can see their files at the home's paths, which checked jobs need. */
  readonly hasView: boolean
}

const unisolated =
  "guests share the machine's network, including its loopback, and can use every file and socket " +
  'that their account can'

export function isolationVerdict(facts: IsolationFacts): Omit<ProbeCheck, 'check'> | undefined {
  const { isolation, isBatch, hasSandbox, hasAccount, hasView } = facts
  if (isBatch) {
    const boundary = hasAccount ? 'the job account' : "the daemon's account"
    const recorder = hasView
      ? 'the recorder stops the connections of checked jobs'
      : 'the site gets no checked jobs'
    const text = `no sandbox: ${unisolated}; ${boundary} and the firewall are the boundary, and ${recorder}`
    return { result: 'ok', text }
  }
  if (!isolation) {
    const text = "each task has a pod; the cluster's network policy limits its connections"
    return hasSandbox ? { result: 'ok', text } : undefined
  }
  const { sandboxFault, outboundFault, connected } = isolation
  if (!hasSandbox) {
    return {
      result: 'note',
      text: `no sandbox${sandboxFault === undefined ? '' : ` (${sandboxFault})`}: ${unisolated}`,
      todo:
        'install bubblewrap, allow user namespaces (sysctl user.max_user_namespaces), set ' +
        'scheduler.sandbox = "auto", and restart the daemon',
    }
  }
  const text =
    "guests see only the system's software and scheduler.sandbox_paths, and have a network of " +
    `their own, ${connected ? 'with' : 'without'} outbound connections`
  return outboundFault === undefined
    ? { result: 'ok', text }
    : { result: 'note', text: `${text} (${outboundFault})`, todo: outboundAdvice }
}
