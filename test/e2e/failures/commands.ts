// Runs a user's commands at a site, for the tests of broken sites and nodes.

import { run } from '../../../node/scheduler/processes/exec.ts'
import type { HealthCheck, HealthResponse } from '../../../protocol/api/health.ts'
import { assert, type Context } from '../../harness.ts'
import { program, type Site } from '../site.ts'

/** Returns a function that runs `gridnode`, and returns its output with single spaces. */
export function commandsAt(ctx: Context, site: Site): (...words: string[]) => Promise<string> {
  const [cwd, own] = [ctx.tmp(), ctx.tmp()]
  const env = { HOME: own, XDG_STATE_HOME: own, XDG_CONFIG_HOME: own, GRIDNODE_DIR: site.directory }
  return async (...words) => {
    const { code, stdout, stderr } = await run([program, ...words], {
      cwd,
      env: { ...env, PATH: process.env['PATH']!, GRIDNODE_BATCH_CHECK: 'off', GRIDNODE_SHARE: '.' },
      timeoutMs: 300_000,
    })
    assert.ok(code === 0 || words[0] === 'status', `gridnode ${words[0]}: ${stderr}`)
    return `${stdout}${stderr}`.replaceAll(/\s+/g, ' ')
  }
}

export async function findingOf(site: Site, check: HealthCheck): Promise<string> {
  const { findings } = await site.client.get<HealthResponse>('/v1/health')
  return findings.find((one) => one.check === check)?.text ?? ''
}

export async function latestJob(site: Site): Promise<string> {
  const jobs = await site.client.get<{ job: string; submittedEpochMs: number }[]>('/v1/jobs')
  return jobs.toSorted((a, b) => b.submittedEpochMs - a.submittedEpochMs)[0]!.job
}
