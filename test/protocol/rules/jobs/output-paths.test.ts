// Tests the paths of standard output and standard error, in the syntax of each scheduler.

import {
  namesSite,
  streamPaths,
  type StreamFacts,
  type StreamPaths,
} from '../../../../protocol/rules/jobs/output-paths.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('stdout and stderr file names')
const id = '69452066502612'

function factsOf(dialect: StreamFacts['dialect'], more: Partial<StreamFacts>): StreamFacts {
  return {
    dialect,
    job: '3f2a91c0b7d4',
    name: 'count',
    user: 'alice',
    array: true,
    out: '',
    error: '',
    join: false,
    ...more,
  }
}

function paths(
  dialect: StreamFacts['dialect'],
  more: Partial<StreamFacts> = {},
  directories: string[] = [],
): StreamPaths {
  const place = { task: 7, site: 'b.example' }
  return streamPaths(factsOf(dialect, more), place, (path) => directories.includes(path))
}

t('default file names follow the convention of each scheduler', () => {
  assert.equal(paths('slurm'), { out: `slurm-${id}_7.out`, error: `slurm-${id}_7.out` })
  assert.equal(paths('slurm', { array: false }).out, `slurm-${id}.out`)
  assert.equal(paths('pbs'), { out: `count.o${id}.7`, error: `count.e${id}.7` })
  assert.equal(paths('torque'), { out: `count.o${id}-7`, error: `count.e${id}-7` })
  assert.equal(paths('grid_engine', { array: false }), {
    out: `count.o${id}`,
    error: `count.e${id}`,
  })
  assert.equal(paths('lsf'), { out: '7/stdout', error: '7/stderr' })
})

t(
  'Slurm patterns are expanded with zero padding, and stdout and stderr can be the same or separate files',
  () => {
    assert.equal(
      paths('slurm', { out: 'logs/%x-%4a-%A.%u.%N.%%' }).out,
      `logs/count-0007-${id}.alice.b.example.%`,
    )
    assert.equal(paths('slurm', { out: 'o%j', error: 'e%j', array: false }), {
      out: `o${id}`,
      error: `e${id}`,
    })
    assert.equal(paths('slurm', { out: 'a', error: 'a' }).error, 'a')
    assert.equal(paths('slurm', { out: '/dev/null', error: 'e' }), { out: undefined, error: 'e' })
  },
)

t('a file name pattern is recognized as site-dependent if it contains %N or $HOSTNAME', () => {
  const named = [
    { out: '%N/o' },
    { out: 'o', error: 'e.%N' },
    { out: 'o.%a' },
    { out: '%%N' },
    {},
  ].map((more) => namesSite(factsOf('slurm', more)))
  assert.equal(named, [true, true, false, false, false])
  assert.equal(namesSite(factsOf('grid_engine', { out: 'o.$HOSTNAME' })), true)
})

t('%j includes the array index unless the pattern also has %a', () => {
  assert.equal(paths('slurm', { out: 'o%j' }).out, `o${id}_7`)
  assert.equal(paths('slurm', { out: 'o%j-%a' }).out, `o${id}-7`)
})

t('the patterns of LSF, Grid Engine, PBS and Torque are expanded', () => {
  assert.equal(paths('lsf', { out: 'o.%J.%I' }), { out: `o.${id}.7`, error: `o.${id}.7` })
  assert.equal(paths('grid_engine', { out: '$JOB_NAME.$JOB_ID.$TASK_ID', join: true }), {
    out: `count.${id}.7`,
    error: `count.${id}.7`,
  })
  assert.equal(paths('pbs', { out: 'out.^array_index^' }).out, 'out.7')
  assert.equal(paths('torque', { error: '${PBS_JOBNAME}-$PBS_ARRAYID.err' }).error, 'count-7.err')
  assert.equal(paths('pbs', { out: 'a$PBS_JOBIDx', array: false }).out, `a${id}x`)
})

t('a path to a directory gets the default file name, and no path escapes the job directory', () => {
  assert.equal(paths('grid_engine', { out: 'logs/', array: false }).out, `logs/count.o${id}`)
  assert.equal(
    paths('grid_engine', { out: 'logs', array: false }, ['logs']).out,
    `logs/count.o${id}`,
  )
  for (const out of ['/etc/passwd', '../../passwd', '~/passwd', 'a/../../passwd', '$HOME/passwd']) {
    assert.equal([out, paths('grid_engine', { out }).out], [out, 'passwd'])
  }
  assert.equal(paths('slurm', { out: './/logs//x' }).out, 'logs/x')
  assert.equal(paths('slurm', { out: '..' }).out, `slurm-${id}_7.out`)
})
