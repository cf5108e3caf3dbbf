// Tests script directives: Slurm's parsing rules, each option, and each error with its line number.

import { limits } from '../../../protocol/base/limits.ts'
import { rangesSize } from '../../../protocol/base/ranges.ts'
import { signalText } from '../../../protocol/rules/jobs/process-settings.ts'
import {
  formatDirectiveError,
  readDirectives,
  type Directives,
} from '../../../protocol/scripts/directives.ts'
import {
  overrideJobOptions,
  type JobOptions,
} from '../../../protocol/scripts/options/job-options.ts'
import {
  joinJobOptions,
  optionNames,
  readJobOption,
} from '../../../protocol/scripts/options/option-table.ts'
import { assert, suite } from '../../harness.ts'

function script(...lines: readonly string[]): string {
  return ['#!/bin/sh', ...lines, ''].join('\n')
}

function read(...lines: readonly string[]): Directives {
  const found = assert.accepted(readDirectives(script(...lines)))
  const { runVariables: _run, ...rest } = found.options
  return { ...found, options: rest }
}

function options(...lines: readonly string[]): JobOptions {
  return read(...lines).options
}

/** Returns each error as it is shown to the user. */
function faults(text: string): string[] {
  return assert.refused(readDirectives(text), 'bad_script').faults.map(formatDirectiveError)
}

const where = suite('position of script directives')

where(
  'directives start in column 1 and end at the first command, not at comments or blank lines',
  () => {
    const found = read(
      '',
      '# a comment',
      '   # indented',
      '  #SBATCH -c 8',
      '##SBATCH -c 9',
      '# SBATCH -c 10',
      '#SBATCH -c 2',
      'echo hello',
      '#SBATCH -c 3',
      "cat <<'E'",
      '#GRID --cores 5',
    )
    assert.equal([found.options, found.lines], [{ cores: 2 }, { cores: 8 }])
    assert.equal(
      found.ignored.map(({ line, option }) => [line, option]),
      [
        [5, '#SBATCH'],
        [7, '#SBATCH'],
        [10, '#SBATCH'],
        [12, '#GRID'],
      ],
    )
    assert.match(found.ignored[2]!.why, 'it follows the first command (line 9)')
  },
)

where('a command on the second line ends the directives', () => {
  assert.equal(options('set -e', '#SBATCH -c 2'), {})
})

where('#SBATCH needs no following space, and #GRID must be a whole word', () => {
  assert.equal(options('#SBATCH--mem=5', '#GRIDLOCK is a word', '#GRID_X --cores 2'), {
    memoryMib: 5,
  })
  assert.equal(options('#GRID--cores 2'), { cores: 2 })
  assert.equal(faults(script('#GRID: --cores 2')), [
    "line 2: #GRID: expected an option such as --cores=4, got ':'",
  ])
})

where('input that is not a script is rejected', () => {
  assert.equal(faults(''), ['line 1: the script is empty'])
  assert.equal(faults(' \n\t\n'), ['line 1: the script is empty'])
  assert.equal(faults('echo hello\n'), [
    "line 1: expected #! and the path of an interpreter such as #!/bin/sh, got 'echo hello'",
  ])
  for (const line of ['', '#SBATCH -n1', '#PBS -N a', '#BSUB -J a', '#$ -cwd']) {
    const [fault = ''] = faults(`#!/bin/sh\n${line}\r\n`)
    assert.match(fault, /^line 2: DOS line ending \(CR LF\)/)
  }
})

const words = suite('splitting of directive lines')

words(
  'quotes and backslashes protect special characters, and an unquoted # starts a comment even in a word',
  () => {
    const environment = (line: string): unknown => options(line).environment
    assert.equal(environment(`#GRID --env 'A=it is' --env "B=#1 \\" x" --env C=\\#2 # --env D=3`), [
      { name: 'A', value: 'it is' },
      { name: 'B', value: '#1 " x' },
      { name: 'C', value: '#2' },
    ])
    assert.equal(environment('#GRID --env A=1#2'), [{ name: 'A', value: '1' }])
    assert.equal(environment(`#GRID --env A='x'"y"z`), [{ name: 'A', value: 'xyz' }])
    assert.equal(faults(script('#GRID --name "a')), ['line 2: #GRID: unterminated quote'])
  },
)

words('a backslash escapes a space in #GRID, but not in #SBATCH', () => {
  assert.equal(options('#GRID --name a\\ b'), { name: 'a b' })
  assert.equal(options('#SBATCH -J a\\ -c 2 -o "x\\ y"'), {
    name: 'a',
    cores: 2,
    stdoutPath: 'x y',
  })
  assert.equal(options('#SBATCH -J a\\ b'), { name: 'a b' })
})

words(
  'long options take = or a space, short ones a joined or separate value; flags combine',
  () => {
    assert.equal(options('#SBATCH --cpus-per-task=2 --mem 3', '#SBATCH -t5 -J name -Qv'), {
      cores: 2,
      memoryMib: 3,
      walltimeSeconds: 300,
      name: 'name',
    })
  },
)

words('an abbreviated option is accepted only if it is unambiguous', () => {
  assert.equal(options('#SBATCH --cpus-per-t=2 --job=x --tasks=1'), { cores: 2, name: 'x' })
  assert.equal(faults(script('#SBATCH --n=2')).length, 1)
  assert.match(
    faults(script('#SBATCH --mem-per=2'))[0]!,
    'line 2: #SBATCH --mem-per: ambiguous option; could be --mem-per-cpu, --mem-per-gpu',
  )
})

words('all #SBATCH lines form one argument list, as in sbatch', () => {
  assert.equal(options('#SBATCH --cpus-per-task', '#SBATCH 3'), { cores: 3 })
  assert.equal(faults(script('#SBATCH -c 1', '#SBATCH --time')), [
    'line 3: #SBATCH --time: missing value',
  ])
})

const slurm = suite('#SBATCH directives')

slurm(
  '--time accepts minutes, M:S, H:M:S, days and fields over 59, and rounds up to minutes',
  () => {
    const seconds = (text: string): unknown => options(`#SBATCH -t ${text}`).walltimeSeconds
    const minutes = {
      '1': 1,
      '90': 90,
      '0:1': 1,
      '1:30': 2,
      '1:0:0': 60,
      '0:90:59': 91,
      '1-': 1_440,
      '2-0': 2_880,
      '1-12': 2_160,
      '0-1:30': 90,
      '0-0:0:61': 2,
      '100:100': 102,
    }
    for (const [text, expected] of Object.entries(minutes)) {
      assert.equal([text, seconds(text)], [text, expected * 60])
    }
    for (const text of ['0', '0:0', 'UNLIMITED', 'infinite', '-1']) {
      assert.match(faults(script(`#SBATCH --time=${text}`))[0]!, 'expected a finite time limit')
    }
    for (const text of ['1h', '1:2:3:4', '1-:5', '1-2:3:4:5', '', '367-0']) {
      assert.equal([text, faults(script(`#SBATCH --time=${text}`)).length], [text, 1])
    }
  },
)

slurm('--mem defaults to MiB, rounds K up, and rejects fractions and --mem=0', () => {
  const mib = (text: string): unknown => options(`#SBATCH --mem=${text}`).memoryMib
  const cases = {
    '1': 1,
    '4G': 4_096,
    '4GB': 4_096,
    '2t': 2_097_152,
    '1K': 1,
    '1025K': 2,
    '7mb': 7,
  }
  for (const [text, expected] of Object.entries(cases)) {
    assert.equal([text, mib(text)], [text, expected])
  }
  assert.match(
    faults(script('#SBATCH --mem=0'))[0]!,
    'expected a size such as 4G, because node sizes vary',
  )
  for (const text of ['1.5G', '4X', '-1', 'G', '99999999T']) {
    assert.equal([text, faults(script(`#SBATCH --mem=${text}`)).length], [text, 1])
  }
})

slurm('--mem conflicts with --mem-per-cpu, and #GRID --memory overrides --mem-per-cpu', () => {
  assert.match(
    faults(script('#SBATCH --mem=5', '#SBATCH --mem-per-cpu=6'))[0]!,
    'line 3: #SBATCH --mem-per-cpu: mutually exclusive with #SBATCH --mem (line 2)',
  )
  assert.equal(options('#SBATCH --mem-per-cpu=6'), { memoryMibPerCore: 6 })
  assert.equal(options('#SBATCH --mem-per-cpu=6', '#GRID --memory 1GiB'), { memoryMib: 1_024 })
})

slurm('--array accepts ranges, steps, lists, a limit and brackets', () => {
  const array = (text: string): unknown => options(`#SBATCH -a ${text}`).array
  assert.equal(array('0-15'), { tasks: [[0, 15]], atOnce: 0 })
  assert.equal(array('1-7:3,9,2%4'), {
    tasks: [
      [1, 2],
      [4, 4],
      [7, 7],
      [9, 9],
    ],
    atOnce: 4,
  })
  assert.equal(array('[0-3,3-5]%2'), { tasks: [[0, 5]], atOnce: 2 })
  assert.equal(array('[0-3%2]'), { tasks: [[0, 3]], atOnce: 2 })
  assert.equal(array('0-3%0'), { tasks: [[0, 3]], atOnce: 0 })
  for (const text of ['5-1', '1-', 'a', '1-5:0', '[1-2', '1]', '1%a', '1,,2', '1-2:', '-3']) {
    assert.equal([text, faults(script(`#SBATCH --array=${text}`)).length], [text, 1])
  }
})

slurm('an oversized --array is rejected before it is expanded', () => {
  const most = assert.accepted(readJobOption('array', `1-${limits.tasksPerJob}`))
  assert.equal(rangesSize(most.array!.tasks), limits.tasksPerJob)
  const many = ['0-999999999', '0-999999998:2', '1-60000,70000-120000']
  for (const text of [`0-${limits.tasksPerJob}`, ...many]) {
    assert.match(assert.refused(readJobOption('array', text), 'bad_value').detail, 'at most 100000')
  }
})

slurm('Slurm tasks run on one node unless a node count is given', () => {
  assert.equal(options('#SBATCH -n 1 -N 1-1 --ntasks-per-node=1'), { cores: 1 })
  const found = read('#SBATCH --ntasks=4 -c 2')
  assert.equal(found.options, { cores: 8 })
  assert.match(found.ignored[0]!.why, 'all tasks run on one node')
})

slurm('--export accepts variable names or the whole environment', () => {
  assert.equal(options('#SBATCH --export=NONE'), {})
  const { environment } = options('#SBATCH --export=A,B=2')
  assert.equal(environment, [{ name: 'A' }, { name: 'B', value: '2' }])
  assert.equal(options('#SBATCH --export=ALL,A=1'), {
    wholeEnvironment: true,
    environment: [{ name: 'A', value: '1' }],
  })
})

slurm('options without effect, such as --nice, are ignored and always reported', () => {
  const { options: found, ignored } = read(
    '#SBATCH --mail-type=END --mail-user=a@b --nice --nice=5 --threads-per-core=1',
    '#SBATCH -o out.%j -e err.%j',
  )
  assert.equal(found, {
    stdoutPath: 'out.%j',
    stderrPath: 'err.%j',
    notify: ['end'],
    notifyTo: 'a@b',
  })
  assert.equal(
    ignored.map(({ line, option }) => `${line} ${option}`),
    ['2 #SBATCH --nice', '2 #SBATCH --nice', '2 #SBATCH --threads-per-core'],
  )
  assert.match(ignored[1]!.why, 'its own scheduling policy')
})

slurm('--mail-type maps to notifications of the start, the end and failures', () => {
  const told = (...lines: string[]) => read(...lines).options.notify
  assert.equal(told('#SBATCH --mail-type=END', '#SBATCH --mail-type=FAIL'), ['end', 'fail'])
  assert.equal(told('#SBATCH --mail-type=BEGIN'), ['start'])
  assert.equal(told('#SBATCH --mail-type=ALL'), ['start', 'end', 'fail'])
  assert.equal(told('#SBATCH --mail-type=NONE'), [])
  const { options: found, ignored } = read('#SBATCH --mail-type=REQUEUE --mail-user=ada')
  assert.equal(found, {})
  assert.equal(
    ignored.map(({ option }) => option),
    ['#SBATCH --mail-type', '#SBATCH --mail-user'],
  )
})

slurm('[SCRIPT-3] all unsupported options are reported together, each with its line', () => {
  assert.equal(
    faults(
      script(
        '#SBATCH --nodefile=a',
        '#SBATCH --gpus=2-3',
        '#SBATCH -x a',
        '#SBATCH --exclusive',
        '#SBATCH --frobnicate --tine=3 -Z stray',
      ),
    ).map((text) => text.split(': ').slice(0, 2).join(': ')),
    [
      'line 2: #SBATCH --nodefile',
      'line 3: #SBATCH --gpus',
      'line 5: #SBATCH --exclusive',
      'line 6: #SBATCH --frobnicate',
      'line 6: #SBATCH --tine',
      'line 6: #SBATCH -Z',
      'line 6: #SBATCH',
    ],
  )
  assert.match(faults(script('#SBATCH --tine=3'))[0]!, 'unknown option; did you mean --time?')
})

slurm('--exclusive is ignored if cores are specified, and --qos is always ignored', () => {
  const found = read('#SBATCH --exclusive -N 2 --ntasks-per-node=8', '#SBATCH --qos=fast')
  assert.equal(found.options.chunks, [{ nodes: 2, cores: 8, memoryMib: 0, gpus: 0 }])
  assert.equal(
    found.ignored.map(({ option }) => option),
    ['#SBATCH --exclusive', '#SBATCH --qos'],
  )
  assert.match(faults(script('#SBATCH --exclusive -N 1'))[0]!, 'specify the number of cores')
})

slurm(
  "[SCRIPT-5] a whole-node request gets the cores and memory of the submission site's most common node",
  () => {
    const node = { cores: 16, memoryMib: 64_000 }
    const whole = (...lines: readonly string[]): JobOptions => {
      assert.equal(readDirectives(script(...lines)).ok, false)
      const {
        options: { runVariables: _run, isExclusive: _, ...rest },
        ignored,
      } = assert.accepted(readDirectives(script(...lines), { node }))
      assert.ok(ignored.some(({ why }) => why.includes('the most common node size at this site')))
      return rest
    }
    const both = { cores: 16, memoryMib: 64_000 }
    const two = { nodes: 2, cores: 16, memoryMib: 64_000, gpus: 0 }
    assert.equal(whole('#SBATCH --exclusive'), both)
    assert.equal(whole('#SBATCH --exclusive --mem=8G'), { cores: 16, memoryMib: 8_192 })
    assert.equal(whole('#SBATCH --exclusive --mem-per-cpu=1G'), {
      cores: 16,
      memoryMibPerCore: 1_024,
    })
    assert.equal(
      whole('#SBATCH --exclusive --mem-per-cpu=8G'),
      both,
      'memory is capped at that of the node',
    )
    assert.equal(whole('#SBATCH --mem=0 -c 4'), { cores: 4, memoryMib: 64_000 })
    assert.equal(whole('#SBATCH --exclusive -N 2', '#SBATCH --mem=0'), {
      chunks: [two],
      hasImpliedTasks: true,
    })
    assert.equal(
      whole('#SBATCH -n 1 --mem=2G', '#SBATCH hetjob', '#SBATCH -N 2 --exclusive --mem=0'),
      { chunks: [{ nodes: 1, cores: 1, memoryMib: 2_048, gpus: 0 }, two] },
    )
    assert.equal(whole('#BSUB -nnodes 2'), { chunks: [two] })
    assert.equal(whole('#BSUB -nnodes 2 -gpu num=4'), { chunks: [{ ...two, gpus: 4 }] })
    assert.equal([whole('#BSUB -nnodes 1'), whole('#BSUB -x')], [both, both])
    assert.equal(whole('#PBS -l place=excl'), both)
    assert.equal(whole('#PBS -l select=2 -l place=excl').chunks, [two])
    assert.equal(whole('#PBS -l nodes=2#excl').chunks, [two])
    assert.equal(whole('#PBS -l nodes=2#excl -l mem=8gb').chunks, [{ ...two, memoryMib: 4_096 }])
    assert.equal(whole('#PBS -l select=2:mpiprocs=8 -l place=excl').chunks, [two])
    const torque = readDirectives(script('#PBS -l mem=4gb -l naccesspolicy=singlejob'), {
      node,
      dialect: 'torque',
    })
    assert.equal(torque.ok && torque.value.options, { cores: 16, memoryMib: 4_096 })
    assert.equal(whole('#BSUB -x -R "span[ptile=4] affinity[core(4)]"'), both)
    assert.equal(whole('#BSUB -nnodes 2 -R "span[hosts=1]"'), { chunks: [two] })
    assert.equal(whole('#SBATCH -N 2 --ntasks-per-node=1 --exclusive'), { chunks: [two] })
    assert.equal(whole('#$ -l exclusive'), both)
    assert.equal(whole('#$ -l exclusive,h_vmem=4G'), { cores: 16, memoryMib: 4_096 })
    const said = assert.accepted(
      readDirectives(script('#SBATCH --exclusive', '#GRID --cores 2'), { node }),
    )
    assert.equal(said.options.cores, 2)
    assert.equal(read('#SBATCH --exclusive=user').options, {})
    assert.equal(read('#BSUB -nnodes 2 -n 8').options, {
      chunks: [{ nodes: 2, cores: 4, memoryMib: 0, gpus: 0 }],
    })
    const left = readDirectives(script('#SBATCH --exclusive -F hosts'), { node })
    assert.equal(!left.ok && left.refusal.faults.map(({ option }) => option), ['#SBATCH -F'])
    assert.match(faults(script('#BSUB -nnodes 0'))[0]!, 'expected a number from 1')
  },
)

slurm('cluster-specific options such as -M and --reservation are reported as ignored', () => {
  const found = read('#SBATCH -M other --reservation=course --network=x -S 2 -n 4')
  assert.equal(found.options, { cores: 4 })
  assert.equal(
    found.ignored.filter(({ option }) => option !== 'note').map(({ option }) => option),
    ['#SBATCH -M', '#SBATCH --reservation', '#SBATCH --network', '#SBATCH -S'],
  )
  assert.match(faults(script('#SBATCH --mail-type=START'))[0]!, 'expected NONE, ALL or a list')
})

slurm('an empty value is ignored, unless the option requires a number', () => {
  assert.equal(options('#SBATCH --account= --partition="" --job-name= --array= -c 2'), { cores: 2 })
  assert.equal(faults(script('#SBATCH --time= --mem=')).length, 2)
})

slurm('a project may have a suffix such as @gpu, and a GPU model may start with a digit', () => {
  assert.equal(options('#SBATCH -A Physics@gpu'), { project: 'physics@gpu' })
  const gpus = (text: string): unknown => {
    const { gpuModel, gpus: count } = options(`#SBATCH --gres=gpu:${text}`)
    return [gpuModel, count]
  }
  assert.equal(['1080ti:2', '3090:1', '4g.40gb:1', 'a100', '2'].map(gpus), [
    ['1080ti', 2],
    ['3090', 1],
    ['4g.40gb', 1],
    ['a100', 1],
    [undefined, 2],
  ])
  assert.equal(gpus('1080ti'), ['1080ti', 1])
  for (const count of ['4k', '0.5', '-1']) {
    assert.equal(faults(script(`#SBATCH --gres=gpu:${count}`)).length, 1)
  }
})

slurm('GPUs per job and GPUs per node determine the number of nodes', () => {
  assert.equal(options('#SBATCH --gpus=4 --gpus-per-node=2 -n 8').chunks, [
    { nodes: 2, cores: 4, memoryMib: 0, gpus: 2 },
  ])
  assert.match(faults(script('#SBATCH --gpus=5 --gpus-per-node=2'))[0]!, 'expected a multiple')
})

slurm('--signal requests a signal before the time limit', () => {
  const value = (text: string): unknown =>
    signalText(options(`#SBATCH --signal=${text}`).warningSignal!)
  assert.equal(
    [value('B:SIGUSR1@90'), value('usr2'), value('10@300')],
    ['B:USR1@90', 'USR2@60', '10@300'],
  )
  assert.match(faults(script('#SBATCH --signal=NOSUCH'))[0]!, 'expected a signal such as')
})

slurm('--gpus-per-task requires a known number of tasks', () => {
  assert.equal(options('#SBATCH -N 1 --gpus-per-task=2'), { cores: 1, gpus: 2 })
  assert.equal(options('#SBATCH --ntasks-per-node=4 --gpus-per-task=1'), { cores: 4, gpus: 4 })
  assert.match(faults(script('#SBATCH -c 4 --gpus-per-task=1'))[0]!, 'requires --gpus')
})

/**
 * The cores that a real Slurm 22.05 allocated for each case, and the processes that its srun
 * started.
 */
const counted: Readonly<Record<string, readonly [cores: number, processes: number]>> = {
  '-N 2 --gpus-per-node=4 --ntasks-per-gpu=1': [8, 8],
  '--gpus=2 --gpus-per-task=1': [2, 2],
  '-N 1 -B 1:2': [2, 2],
  '-B 2:4 -n 4': [4, 4],
  '-n 4 --gpus=4 --ntasks-per-gpu=2': [8, 8],
  '-N 2 --ntasks-per-gpu=2': [4, 4],
  '--gpus=4 --cpus-per-gpu=3': [12, 1],
  '-n 4 --gpus=4 --cpus-per-gpu=3': [12, 4],
  '-n 2 --gpus-per-task=2 --cpus-per-gpu=3': [12, 2],
  '--gpus=4 --ntasks-per-gpu=2 --cpus-per-gpu=3': [12, 8],
  '-N 2 --ntasks-per-node=4': [8, 8],
}

slurm(
  'the core and process counts derived from the options match those that a real Slurm allocates',
  () => {
    const found = Object.keys(counted).map((words) => {
      const { options: merged } = assert.accepted(readDirectives(script(`#SBATCH ${words}`)))
      const tasks = merged.runVariables?.find(({ name }) => name === 'SLURM_NTASKS')?.value
      const cores = merged.chunks?.reduce((sum, chunk) => sum + chunk.nodes * chunk.cores, 0)
      return [words, [cores ?? merged.cores, Number(tasks ?? 1)]]
    })
    assert.equal(Object.fromEntries(found), counted)
  },
)

slurm('the file name none means /dev/null', () => {
  assert.equal(options('#SBATCH -o none -e None -i none'), {
    stdoutPath: '/dev/null',
    stderrPath: '/dev/null',
  })
})

slurm(
  'the GPU count is derived from --ntasks-per-gpu, and conflicting GPU options are rejected',
  () => {
    assert.equal(options('#SBATCH -n 4 --ntasks-per-gpu=2'), { cores: 4, gpus: 2 })
    assert.match(
      faults(script('#SBATCH -c 2 --gpus=2 --cpus-per-gpu=3'))[0]!,
      'use only one of them',
    )
    assert.match(faults(script('#SBATCH -n 4 --gpus=4 --gpus-per-task=2'))[0]!, '4 x 2')
  },
)

const grid = suite('#GRID directives')

grid(
  '[SCRIPT-4] #GRID options can replace nonportable requests: -C, -w, --mem=0 and unlimited time',
  () => {
    const lines = ['#SBATCH -C haswell -w n1 -n 2', '#SBATCH --mem=0 --time=UNLIMITED']
    assert.equal(faults(script(...lines, '#GRID --place remote')).length, 4)
    const { options: found, ignored } = read(
      ...lines,
      '#GRID --require true --memory 2GiB --walltime 1h',
    )
    assert.equal(found, {
      cores: 2,
      memoryMib: 2_048,
      walltimeSeconds: 3_600,
      requirements: 'true',
    })
    assert.equal(
      ignored
        .filter(({ why }) => why.includes('a gridnode option overrides it'))
        .map(({ option }) => option),
      ['#SBATCH -C', '#SBATCH -w', '#SBATCH --time', '#SBATCH --mem'],
    )
    const overrides = { requirements: 'os == "linux"', memoryMib: 5, walltimeSeconds: 60 }
    assert.accepted(readDirectives(script(...lines), { overrides }))
    assert.equal(faults(script(...lines, '#GRID --require true')).length, 2)
  },
)

grid('each option accepts its value after = or after a space', () => {
  assert.equal(
    options(
      '#GRID --name "two words" --cores=4 --memory 1500MB --walltime 1h30m --array=0-3',
      '#GRID --in data --in a/b=c --out x/*.csv --out y --budget 1.5 --policy soonest',
      `#GRID --require 'os == "linux"' --place remote --sites a.example,b.example`,
      '#GRID --start-within 2:00:00 --env HOME --env X=',
    ),
    {
      name: 'two words',
      cores: 4,
      memoryMib: 1_431,
      walltimeSeconds: 5_400,
      array: { tasks: [[0, 3]], atOnce: 0 },
      inputs: [{ path: 'data' }, { path: 'a/b', name: 'c' }],
      outputs: ['x/*.csv', 'y'],
      budget: 1_500_000n,
      policy: 'soonest',
      requirements: 'os == "linux"',
      place: 'remote',
      sites: ['a.example', 'b.example'],
      startWithinSeconds: 7_200,
      environment: [{ name: 'HOME' }, { name: 'X', value: '' }],
    },
  )
})

grid('accepts deadlines and cost limits in the syntax of each scheduler', () => {
  const at = { kind: 'at', hour: 18, minute: 0, second: 0 } as const
  const christmas = { ...at, month: 12, day: 24 }
  assert.equal(options('#GRID --deadline 18:00 --start-by now+1hour --late finish'), {
    deadline: at,
    startBy: { kind: 'in', seconds: 3_600 },
    late: 'finish',
  })
  assert.equal(options('#SBATCH --deadline=12/24-18:00'), { deadline: christmas })
  const lsf = read('#BSUB -t 12:24:18:00')
  assert.equal(lsf.options, { deadline: christmas })
  assert.match(lsf.ignored[0]!.why, 'a running task is not terminated')
  assert.equal(options('#$ -dl 12241800'), { startBy: christmas, late: 'finish' })
  assert.equal(options('#GRID --at-most core-hour=2,gpu-hour=1.5'), {
    atMost: { core_hour: 2_000_000n, gpu_hour: 1_500_000n },
  })
  assert.equal(faults(script('#GRID --at-most cpu=2')), [
    'line 2: #GRID --at-most: expected a price in credits per task, ' +
      'core-hour, gib-hour or gpu-hour, such ' +
      "as core-hour=2, got 'cpu=2'",
  ])
  assert.equal(faults(script('#GRID --deadline soon', '#SBATCH --deadline=soon')).length, 2)
})

grid('rejects invalid values, unknown options, missing values and stray arguments', () => {
  assert.equal(faults(script('#GRID --cores 0 --corse 4 --policy best stray', '#GRID --name')), [
    "line 2: #GRID --cores: expected a number of cores from 1 to 65536, got '0'",
    'line 2: #GRID --corse: unknown option; did you mean --cores?',
    "line 2: #GRID --policy: expected one of cheapest, soonest, balanced, got 'best'",
    "line 2: #GRID: expected an option such as --cores=4, got 'stray'",
    'line 3: #GRID --name: missing value',
  ])
  for (const name of optionNames) {
    assert.equal([name, readJobOption(name, '').ok], [name, false])
  }
})

grid('[SCRIPT-2] #GRID overrides #SBATCH at any position, and the last occurrence wins', () => {
  const found = read('#GRID --cores 8', '#SBATCH -c 2 -J slurm', '#SBATCH -c 3')
  assert.equal(
    [found.options, found.lines],
    [
      { cores: 8, name: 'slurm' },
      { cores: 2, name: 3 },
    ],
  )
})

grid(
  'higher-precedence options replace lower ones, and environment variables merge by name',
  () => {
    const weak = options('#GRID --in a --env X=1 --env Y=1 --cores 2')
    const strong = joinJobOptions([{ inputs: [{ path: 'b' }] }, { environment: [{ name: 'X' }] }])
    assert.equal(overrideJobOptions(weak, strong), {
      inputs: [{ path: 'b' }],
      cores: 2,
      environment: [{ name: 'Y', value: '1' }, { name: 'X' }],
    })
  },
)

const dialects = suite("detection of a script's scheduler dialect")

dialects(
  '[SCRIPT-1] the first directive in a position that is valid for its scheduler determines the dialect',
  () => {
    const dialect = (...lines: readonly string[]): unknown => read(...lines).dialect
    assert.equal(dialect('#PBS -l nodes=1', '#PBS -N x'), 'pbs')
    assert.equal(dialect('#PBS -t 1-4'), 'torque')
    assert.equal(dialect('true', ' # BSUB -n 4'), 'lsf')
    assert.equal(dialect('true', '#$ -N x'), 'grid_engine')
    assert.equal(dialect('#PBS -N x', '#SBATCH -c 2', '#GRID --cores 2'), 'pbs')
    assert.equal(dialect('#GRID --cores 2'), undefined)
    assert.equal(options('true', '#PBS -N x', '#$HOME is a comment', '#$ is money'), {})
    const asked = assert.accepted(
      readDirectives(script('#SBATCH -c 2', '#PBS -l ncpus=3'), { dialect: 'pbs' }),
    )
    assert.equal(asked.options, { cores: 3 })
  },
)

dialects("#PBS directives that repeat a script's #SBATCH request are reported as ignored", () => {
  const found = read('#SBATCH -c 2', '#PBS -l ncpus=2')
  assert.equal(found.options, { cores: 2 })
  assert.equal(
    found.ignored.map(({ line, option }) => [line, option]),
    [[3, '#PBS']],
  )
})

const newer = suite('newer options of sbatch')

newer('the options of Slurm 25.11 are known, and --tres-per-task stands for older ones', () => {
  assert.equal(
    options('#SBATCH -n 2 --tres-per-task=cpu=2,gres/gpu:v100=1 --requeue=expedite'),
    options('#SBATCH -n 2 -c 2 --gpus-per-task=v100:1 --requeue'),
  )
  const placed = '--tres-bind=gres/gpu:closest --oom-kill-step=0 --stepmgr --segment=1'
  assert.equal(options(`#SBATCH ${placed} --spread-segments --consolidate-segments`), options())
  for (const option of ['--resv-ports', '--container-id=a', '--tres-per-task=license/a=1'])
    assert.match(faults(script(`#SBATCH ${option}`)).join(), /supported|no ports/)
})
