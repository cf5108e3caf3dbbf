// The job options that determine where a job runs, and what it may cost.

import { parseSiteName, type SiteName } from '../../../base/ids.ts'
import { ok } from '../../../base/outcome.ts'
import {
  formatCredits,
  formatDuration,
  parseCredits,
  type Microcredits,
} from '../../../base/units.ts'
import { ceilingsText, concurrentSitesMax, type Ceilings } from '../../../rules/jobs/constraints.ts'
import { networkUses } from '../../../rules/jobs/needs.ts'
import { projectKey } from '../../../rules/jobs/users/project-name.ts'
import { grantNamePattern } from '../../../rules/ledger/statement.ts'
import {
  badValue,
  integerIn,
  readFlag,
  readSeconds,
  readWord,
  type JobOptions,
  type Read,
} from '../job-options.ts'
import { creditsText, option, secondsText } from './entry.ts'

const places = ['anywhere', 'home', 'remote'] as const

export const placementOptions = {
  require: option('requirements', {
    read: (text) =>
      text.trim() === ''
        ? badValue("an expression such as 'cores_total >= 64'", text)
        : ok({ requirements: text }),
    format: String,
    native: ['host'],
    api: 'one',
    stored: { field: 'requirements', text: ({ requirements }) => requirements },
    alter: { change: (requirements) => ({ requirements }), none: { requirements: '' } },
  }),
  rank: option('rank', {
    read: (text) =>
      text.trim() === ''
        ? badValue("an expression such as 'speed_permille'", text)
        : ok({ rank: text }),
    format: String,
    native: ['travel'],
    api: 'one',
    stored: { field: 'rank', text: ({ rank = '' }) => rank },
    alter: null,
  }),
  policy: option('policy', {
    read: (text) => readWord(text, ['cheapest', 'soonest', 'balanced'], (policy) => ({ policy })),
    format: String,
    native: ['travel'],
    api: 'one',
    stored: { field: 'policy', text: ({ policy }) => policy },
    alter: null,
  }),
  budget: option('budget', {
    read: (text) => readCredits(text, (budget) => ({ budget })),
    format: formatCredits,
    native: ['travel'],
    api: 'one',
    stored: { field: 'budget', text: ({ budget }) => creditsText(budget) },
    alter: { change: (budget) => ({ budget }) },
  }),
  allocation: option('allocation', {
    read: (text) =>
      grantNamePattern.test(projectKey(text))
        ? ok({ allocation: projectKey(text) })
        : badValue('the name of an allocation, such as physics-2026', text),
    format: String,
    native: ['host'],
    api: 'one',
    stored: { field: 'allocation', text: ({ allocation = '' }) => allocation },
    alter: null,
  }),
  'may-submit': option('maySubmit', {
    read: (text) => readCredits(text, (maySubmit) => ({ maySubmit })),
    format: (amount) => (amount > 0n ? formatCredits(amount) : undefined),
    row: 'may submit',
    native: ['host'],
    api: { instead: 'a token cannot create the token of a job' },
    stored: { field: 'may_submit', omitted: 'permission to submit jobs' },
    alter: { change: (may_submit) => ({ may_submit }) },
  }),
  network: option('network', {
    read: (text) => readWord(text, networkUses, (network) => ({ network })),
    format: String,
    native: ['travel'],
    api: 'one',
    stored: { field: 'network', text: ({ network = '' }) => network },
    alter: null,
  }),
  'sites-max': option('sitesMax', {
    shownAs: 'max-sites',
    read: (text) => {
      const sitesMax = integerIn(text, { min: 1, max: concurrentSitesMax })
      return sitesMax === undefined ? badValue('1, 2 or 3', text) : ok({ sitesMax })
    },
    format: String,
    row: 'max sites',
    native: ['travel'],
    api: 'one',
    stored: { field: 'sites_max', text: ({ sites_max: max }) => (max ? String(max) : '') },
    alter: { change: (sites_max) => ({ sites_max }), none: { sites_max: 0 } },
  }),
  interruptible: option('interruptible', {
    kind: 'flag',
    read: (text) => readFlag(text, (interruptible) => ({ interruptible })),
    format: (isSet) => (isSet ? 'hosts may preempt its tasks' : undefined),
    native: ['travel'],
    api: 'one',
    stored: { field: 'interruptible', text: (job) => (job.interruptible === 1 ? 'true' : '') },
    alter: null,
  }),
  'at-most': option('atMost', {
    shownAs: 'max-price',
    read: readCeilings,
    format: ceilingsText,
    row: 'at most',
    native: ['travel'],
    api: 'one',
    stored: {
      field: 'at_most',
      text: ({ at_most: max = {} }) =>
        Object.entries(max)
          .map(([name, amount]) => `${name.replace('_', '-')}=${creditsText(amount)}`)
          .join(','),
    },
    alter: { change: (at_most) => ({ at_most }), none: { at_most: {} } },
  }),
  place: option('place', {
    read: (text) => readWord(text, places, (place) => ({ place })),
    format: String,
    native: ['travel'],
    api: 'one',
    stored: { field: 'place', text: ({ place }) => place },
    alter: null,
  }),
  sites: option('sites', {
    read(text) {
      const place = places.find((one) => one === text)
      return place ? ok({ place, isPlaceFromSites: true }) : readSites(text)
    },
    format: (sites) => sites.join(', '),
    native: ['travel'],
    api: 'one',
    stored: { field: 'sites', text: ({ sites }) => sites.join(',') },
    alter: { read: readSites, change: (sites) => ({ sites }), none: { sites: [] } },
  }),
  'start-within': option('startWithinSeconds', {
    read: (text) => readSeconds(text, (startWithinSeconds) => ({ startWithinSeconds })),
    format: formatDuration,
    row: 'start within',
    native: ['travel'],
    api: 'one',
    stored: { field: 'start_within_seconds', text: (job) => secondsText(job.start_within_seconds) },
    alter: null,
  }),
}

function readCredits(text: string, option: (amount: Microcredits) => JobOptions): Read {
  const amount = parseCredits(text)
  if (amount !== undefined) return ok(option(amount))
  return badValue('credits with at most 6 decimal places, such as 12 or 0.5', text)
}

/** Parses price limits in credits, such as `core-hour=2,gpu-hour=15`. */
function readCeilings(text: string): Read {
  let atMost: Ceilings = {}
  for (const part of text.split(',')) {
    const [, name = '', credits = ''] = /^\s*(task|(?:core|gib|gpu)-hour)=(.+)$/.exec(part) ?? []
    const ceiling = parseCredits(credits)
    if (ceiling === undefined) {
      return badValue(
        'a price in credits per task, core-hour, gib-hour or gpu-hour, such as core-hour=2',
        part,
      )
    }
    atMost = { ...atMost, [name.replace('-', '_')]: ceiling }
  }
  return ok({ atMost })
}

function readSites(text: string): Read {
  const sites: SiteName[] = []
  for (const part of text.split(',')) {
    const site = parseSiteName(part.trim())
    if (!site) return badValue('comma-separated site names such as a.example,b.example', text)
    if (!sites.includes(site)) sites.push(site)
    if (sites.length > 64) return badValue('at most 64 sites', text)
  }
  return ok({ sites })
}
