// Adds the state of the user's agent to the jobs that `gridnode status` shows.

import type { Context } from '../base/command.ts'
import { instant, printable } from '../base/output.ts'
import { hasOpenJobs } from '../base/state-directory.ts'
import type { AgentStatus } from '../results/agent/agent-files.ts'

/** `agent` is present if the job needs the agent, and the agent has a problem. */
export type WithAgent<Job> = Job & { readonly agent?: AgentStatus }

export async function withAgent<Job extends { readonly job: string }>(
  context: Context,
  jobs: readonly Job[],
): Promise<{ readonly jobs: readonly WithAgent<Job>[]; readonly agent?: AgentStatus }> {
  if (!hasOpenJobs(context.terminal)) return { jobs }
  const { agentProblem } = await import('../results/start-agent.ts')
  const problem = await agentProblem(
    context,
    jobs.map(({ job }) => job),
  )
  if (!problem) return { jobs }
  const { agent, affected } = problem
  return { agent, jobs: jobs.map((one) => (affected.has(one.job) ? { ...one, agent } : one)) }
}

const stateTexts = {
  running: [],
  absent: ['no agent was running, although a job needs one; starting it now'],
  unresponsive: ['your agent is stopped or hangs; end the process that its log names'],
} as const

export function agentLines(agent: AgentStatus | undefined): string[] {
  if (!agent) return []
  const { state, error, log } = agent
  const failed = error
    ? [`agent error since ${instant(error.epochMs)}: ${error.subject}: ${error.message}`]
    : []
  return [...stateTexts[state], ...failed, `see ${log}`].map(printable)
}
