// Sites with different modules and jobs that load some, for the kind `platforms` [PLATFORM-5].

import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { moduleListOf } from '../../../protocol/rules/jobs/platform/module-list.ts'
import type { OwnPlatform } from '../../../protocol/rules/jobs/platform/site-platform.ts'
import type { Profile } from '../profile.ts'
import { seededRandom } from '../random.ts'

const names = ['gcc/9.3', 'gcc/13.1', 'apps/solver/1.0', 'base2019']

function modulesAt({ seed }: Profile, site: string): string[] {
  return names.filter((name) => seededRandom(seed, `module ${name} at ${site}`).bernoulli(600))
}

export function platformAt(profile: Profile, site: string): OwnPlatform {
  const entries = modulesAt(profile, site).map((name) => ({ name }))
  return { modules: moduleListOf(entries, { separators: '.', loaded: [] }).modules, software: [] }
}

export function drawnPlatform({ platforms, seed }: Profile, index: number): Partial<JobDocument> {
  if (!platforms) return {}
  return {
    platform: { modules: [seededRandom(seed, `loads ${index}`).pick(names)] },
  }
}

export function hasModules(profile: Profile, { platform }: JobDocument, site: string): boolean {
  const name = platform?.modules?.[0]
  return name === undefined || modulesAt(profile, site).includes(name)
}
