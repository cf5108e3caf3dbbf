// Defines the campaigns of a soak test. Each is a program that runs with successive seeds until its
// share of the time is used up. A run either gets a time limit or is short.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

export interface Run {
  /** The arguments for Node.js, relative to the root of the tree. */
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
}

export interface Campaign {
  readonly name: string
  readonly what: string
  /** The campaign's share of the time, relative to the other campaigns. */
  readonly weight: number
  /** The campaign is skipped if it has less time than this. */
  readonly leastSeconds: number
  /** Whether a run uses one core. If so, one run per core executes in parallel. */
  readonly oneCore: boolean
  /** Returns run number `turn`, counted from 0, given the remaining seconds. */
  run(seed: number, seconds: number, turn: number): Run
}

/** The number of consecutive seeds that a run may use. The next run starts after them. */
export const seedsEach = 10_000
const killsInNamespaces = 200
const roundsOfKills = 5

const minutes = (seconds: number): string => (seconds / 60).toFixed(3)

/** A kind of run that the simulator selects only on request. */
function simulatorKind(name: string, what: string): Campaign {
  return {
    name,
    weight: 1,
    leastSeconds: 0,
    oneCore: true,
    what: `the simulator: ${what}`,
    run: (seed, seconds) => ({
      args: [
        'test/sim/main.ts',
        '--kind',
        name,
        '--seeds',
        `${seed}-${seed + seedsEach - 1}`,
        '--minutes',
        minutes(seconds),
      ],
      env: {},
    }),
  }
}

/** @param root the tree that contains test/ */
export function allCampaigns(root: string): readonly Campaign[] {
  return [
    {
      name: 'sim',
      weight: 4,
      leastSeconds: 0,
      oneCore: true,
      what: 'the simulator: federations with faults on virtual time',
      run: (seed, seconds) => ({
        args: [
          'test/sim/main.ts',
          '--seeds',
          `${seed}-${seed + seedsEach - 1}`,
          '--minutes',
          minutes(seconds),
        ],
        env: {},
      }),
    },
    simulatorKind('sources', 'jobs whose remote inputs fail'),
    simulatorKind('platforms', 'jobs that need modules, with faults'),
    simulatorKind('rentals', 'rentals at 2 to 8 sites, with faults'),
    simulatorKind('calm-rentals', 'rentals without faults, which must start on time'),
    simulatorKind('interruptible', 'interruptible jobs that are preempted, with faults'),
    {
      name: 'fuzz',
      weight: 3,
      leastSeconds: 0,
      oneCore: true,
      what: 'changed inputs for every reader and every handler',
      run: (seed, seconds) => ({
        args: ['test/fuzz/main.ts', '--seed', String(seed), '--minutes', minutes(seconds)],
        env: {},
      }),
    },
    {
      name: 'files',
      weight: 3,
      leastSeconds: 0,
      oneCore: true,
      what: 'the files of generated jobs, compared with a direct run',
      run: (seed, seconds) => ({
        args: [
          'test/differential/main.ts',
          ...(Math.floor(seed / seedsEach) % 3 === 2 ? ['--host'] : []),
          '--seeds',
          `${seed}-${seed + seedsEach - 1}`,
          '--minutes',
          minutes(seconds),
        ],
        env: {},
      }),
    },
    simulatorKind('takeovers', 'standbys that take over from crashed leaders, with faults'),
    simulatorKind('queues', 'users with different priorities at full sites, with faults'),
    simulatorKind('copies', 'tasks that get cores at several sites at once, with faults'),
    simulatorKind('hand-over', "native jobs that their owners' agents hand over, with faults"),
    simulatorKind('proxy', 'forwarded jobs with crashes, requeues and holds'),
    simulatorKind('silences', 'outages and partitions that outlast the lease, with faults'),
    simulatorKind('deadlines', 'jobs with deadlines, with faults'),
    simulatorKind('allowances', 'users and projects with allocations, with faults'),
    simulatorKind('tokens', 'jobs of tokens with budgets, with faults'),
    simulatorKind('defects', 'a host with a broken node or site, with faults'),
    {
      ...simulatorKind('decade', 'ten years in which every original member leaves'),
      weight: 2,
      leastSeconds: 60,
    },
    ofTests(
      'failover',
      1,
      'the leader token on a model of a shared file system',
      'test/node/site/failover/model/model.test.ts',
      'no failover loses',
    ),
    ofTests(
      'account-pool',
      1,
      'the simulator: guests that share two accounts',
      'test/sim/sim.test.ts',
      'a pool account has',
    ),
    ofTests(
      'early-copies',
      1,
      'generated tasks with and without early copies',
      'test/cli/results/early-copies.test.ts',
      'generated tasks',
    ),
    ofTests(
      'repairs',
      1,
      'stored ledgers with a flipped bit',
      'test/node/ledger/damage.test.ts',
      'random bit flips',
    ),
    properties(root),
    ofTests(
      'flips',
      1,
      'exported ledgers with a changed byte',
      'test/reliability/flips.test.ts',
      'random',
    ),
    ofTests('torn-files', 1, 'damaged files of a database', 'test/reliability/torn-files.test.ts'),
    {
      ...ofTests(
        'recovery',
        4,
        'real daemons, killed at random times',
        'test/e2e/recovery.test.ts',
        'at random times',
        {
          GRIDNODE_E2E_ROUNDS: String(roundsOfKills),
        },
      ),
      leastSeconds: 60,
      oneCore: false,
    },
    {
      ...ofTests(
        'namespaces',
        4,
        `${killsInNamespaces} kills during network partitions (needs root)`,
        'test/e2e/namespaces.test.ts',
        '',
        { GRIDNODE_E2E_KILLS: String(killsInNamespaces) },
      ),
      leastSeconds: 300,
      oneCore: false,
    },
  ]
}

/** Runs the tests of one file whose names contain `words`, with the seed. */
export function ofTests(
  name: string,
  weight: number,
  what: string,
  path: string,
  words = '',
  env: Readonly<Record<string, string>> = {},
): Campaign {
  return {
    name,
    weight,
    what,
    leastSeconds: 0,
    oneCore: true,
    run: (seed) => ({
      args: [path, ...(words === '' ? [] : [words])],
      env: { GRIDNODE_SEED: String(seed), ...env },
    }),
  }
}

/**
 * Runs each file in turn, starting at one that the seed selects. A file's properties share its
 * time.
 */
function properties(root: string): Campaign {
  const files = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.test.ts'))
    .toSorted()
    .map((path) => {
      const text = readFileSync(join(root, 'test', path), 'utf8')
      const tries = /from '[./]+\/property\.ts'/.test(text) && text.match(/\balways\(/g)
      return { path: `test/${path}`, count: tries ? tries.length : 0 }
    })
    .filter(({ count }) => count > 0)
  return {
    name: 'properties',
    weight: 2,
    leastSeconds: 0,
    oneCore: true,
    what: 'all properties, with other cases',
    run: (seed, seconds, turn) => {
      const { path, count } = files[Math.floor(seed / seedsEach) % files.length]!
      const each = seconds / (files.length - (turn % files.length)) / count
      return {
        args: [path],
        env: { GRIDNODE_SEED: String(seed), GRIDNODE_PROPERTY_SECONDS: each.toFixed(2) },
      }
    },
  }
}
