// Describes the state of the user's agent for `gridnode status`.

import { localInstant, printable } from '../base/output.ts'

export interface AgentError {
  /** What the agent was doing. */
  readonly subject: string
  readonly message: string
  /** When it first occurred. */
  readonly epochMs: number
}

/** `unresponsive`: the process exists, but is stopped or hangs. */
type AgentState = 'running' | 'unresponsive' | 'absent'

export interface AgentStatus {
  readonly state: AgentState
  /** The newest of the errors that persist. */
  readonly error?: AgentError
  /** The path of the log. */
  readonly log: string
}

/** `agent` is present if the job needs the agent, and the agent has a problem. */
export type WithAgent<Job> = Job & { readonly agent?: AgentStatus }

const stateTexts = {
  running: [],
  absent: ['no agent was running, although a job needs one; starting it now'],
  unresponsive: ['your agent is stopped or hangs; end the process that its log names'],
} as const

export function agentLines(agent: AgentStatus | undefined): string[] {
  if (!agent) return []
  const { state, error, log } = agent
  const failed = error
    ? [`agent error since ${localInstant(error.epochMs)}: ${error.subject}: ${error.message}`]
    : []
  return [...stateTexts[state], ...failed, `see ${log}`].map(printable)
}
