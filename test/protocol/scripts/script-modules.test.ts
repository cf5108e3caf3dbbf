// Tests the detection of the modules that a job needs from a site.

import { factsWithoutFiles } from '../../../protocol/scripts/script-facts.ts'
import { shellModules } from '../../../protocol/scripts/script-modules.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('environment modules that a script needs')

const factsOf = (script: string) =>
  factsWithoutFiles({ script, args: [], options: {}, env: { HOME: '/gpfs/ada' } })

function check(cases: readonly (readonly [script: string, modules: string])[]): void {
  for (const [script, modules] of cases) {
    assert.equal(factsOf(script).modules.join(' '), modules, script)
  }
}

t('[PLATFORM-1] loaded modules are detected with their versions and hierarchical names', () => {
  check([
    ['module load gcc/12.2 openmpi base2019 2023', 'gcc/12.2 openmpi base2019 2023'],
    ['module purge && module add "R/4.3" 2>/dev/null; R -f a.R', 'R/4.3'],
    ['module load apps/solver/1.0 \\\n  samtools/$VERSION', 'apps/solver/1.0 samtools'],
    ['V=1.9\nmodule -q load samtools/${V} bwa/$(cat v) x', 'samtools/1.9 bwa x'],
    ['ml purge\nml -intel GROMACS\nml load cuda', 'GROMACS cuda'],
    ['if true; then module load a; fi\nmodule swap a b/2', 'a b/2'],
    ['module load a@1.2 b/default c/1.lua +debug d@1:3', 'a/1.2 b c/1 d'],
    ['srun bash -lc "module load a; a"', 'a'],
    ['module load a || exit 1\nmodule load b || {\n echo no; exit 1; }', 'a b'],
    ['if ! module load a; then echo no; exit 1; fi', 'a'],
    ['stop() { exit 1; }; module load a || stop; module load b || echo no && exit', 'a b'],
    ['run() { module load a; a; }; run || echo failed', 'a'],
    ['export MODULEPATH=/apps/extra:$MODULEPATH; module load a', 'a'],
    ['module use /apps/extra\nmodule load a', 'a'],
    ['# module load old\necho module load x\nmodule load $TOOL ./m\nmodule unload y', ''],
  ])
})

t("[PLATFORM-1] a module with a fallback, or from a user's directory, is not required", () => {
  check([
    ['module try-load a\nml try-load b', ''],
    ['module load a 2>&1 || module load b\nmodule load c ||\n true\nmodule load d', 'd'],
    ['if module load a; then a; fi\nmodule is-avail b && module load b', ''],
    ['module load a\nmodule use -a ~/modules\nmodule load mine', 'a'],
    ['module use /gpfs/ada/modules\nmodule load mine', ''],
    ['export MODULEPATH=$HOME/modules:$MODULEPATH\nmodule load mine', ''],
    ['load() { module load $1; }; load a || load b', ''],
    ['module use $MINE; module load mine', ''],
    ['module use modules; module load mine', ''],
    ['module load a use.own mine', 'a'],
  ])
})

t(
  '[PLATFORM-1] modules loaded in the submitting shell are required, except default and private ones',
  () => {
    const env = {
      HOME: '/home/ada',
      LOADEDMODULES: 'StdEnv/1:gcc/9:mine/1',
      _LMFILES_: '/apps/StdEnv/1.lua:/apps/gcc/9.lua:/home/ada/modules/mine/1.lua',
      LMOD_SYSTEM_DEFAULT_MODULES: 'StdEnv',
    }
    assert.equal(shellModules(env), ['gcc/9'])
    assert.equal(
      ['echo module purge', 'module purge\nmodule load intel'].map(
        (one) => factsOf(one).resetsModules,
      ),
      [false, true],
    )
  },
)
