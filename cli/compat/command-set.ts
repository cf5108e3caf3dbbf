// Maps each scheduler's batch commands to their implementations. `gridnode compat` creates its
// wrapper directories from this table.

import type { Dialect } from '../../protocol/rules/jobs/job.ts'
import type { Context } from '../base/command.ts'
import type { Flavor } from './batch/version-help.ts'
import type { PbsFlavor } from './pbs/fields.ts'

export type Run = (context: Context, args: readonly string[]) => Promise<number>

type CommandSet = Readonly<Record<string, () => Promise<Run>>>

/** Internal processes that a command or library starts. `drmaa-posix` parses PBS qsub options. */
export const ownSet: CommandSet = {
  'drmaa-slurm': drmaaOf('slurm'),
  'drmaa-posix': drmaaOf('pbs'),
  'drmaa-torque': drmaaOf('torque'),
  'drmaa-grid_engine': drmaaOf('grid_engine'),
  'drmaa-lsf': drmaaOf('lsf'),
}

function drmaaOf(dialect: Dialect): () => Promise<Run> {
  return async () => (await import('./drmaa/session.ts')).drmaaSession(dialect)
}

const pbs = () => import('./pbs/commands.ts')
const pbsNodes = () => import('./pbs/nodes.ts')
const pbsControl = () => import('./pbs/control.ts')
const gridEngine = () => import('./grid-engine/commands.ts')
const lsf = () => import('./lsf/commands.ts')
const lsfJobs = () => import('./lsf/jobs.ts')

function pbsSet(flavor: PbsFlavor): CommandSet {
  return {
    qsub: async () => (await pbs()).qsubOf(flavor),
    qstat: async () => (await pbs()).qstatOf(flavor),
    qselect: async () => (await pbs()).qselectOf(flavor),
    pbsnodes: async () => (await pbsNodes()).pbsnodes,
    tracejob: async () => (await pbsNodes()).tracejob,
    qdel: async () => (await pbsControl()).qdelOf(flavor),
    qalter: async () => (await pbsControl()).qalterOf(flavor),
    qsig: async () => (await pbsControl()).qsigOf(flavor),
    qhold: async () => (await pbsControl()).qholdOf(flavor, 'hold'),
    qrls: async () => (await pbsControl()).qholdOf(flavor, 'release'),
    qmove: async () => (await pbsControl()).qmoveOf(flavor),
    qmsg: async () => (await pbsControl()).qmsg,
    qrerun: async () => (await pbsControl()).qrerunOf(flavor),
  }
}

export const commandSets: Readonly<Record<Flavor, CommandSet>> = {
  slurm: {
    sbatch: async () => (await import('./slurm/submit.ts')).sbatch,
    squeue: async () => (await import('./slurm/squeue.ts')).squeue,
    sacct: async () => (await import('./slurm/sacct.ts')).sacct,
    sstat: async () => (await import('./slurm/sstat.ts')).sstat,
    seff: async () => (await import('./slurm/seff.ts')).seff,
    scancel: async () => (await import('./slurm/scancel.ts')).scancel,
    scontrol: async () => (await import('./slurm/scontrol.ts')).scontrol,
    sinfo: async () => (await import('./slurm/sinfo.ts')).sinfo,
    srun: async () => (await import('./slurm/submit.ts')).srun,
    sshare: async () => (await import('./slurm/accounts.ts')).sshare,
    sacctmgr: async () => (await import('./slurm/accounts.ts')).sacctmgr,
  },
  posix: pbsSet('pbs'),
  torque: pbsSet('torque'),
  grid_engine: {
    qsub: async () => (await gridEngine()).qsub,
    qstat: async () => (await gridEngine()).qstat,
    qacct: async () => (await gridEngine()).qacct,
    qdel: async () => (await gridEngine()).qdel,
    qalter: async () => (await gridEngine()).qalter,
    qhold: async () => (await gridEngine()).qholdOf('hold'),
    qrls: async () => (await gridEngine()).qholdOf('release'),
    qmod: async () => (await gridEngine()).qmod,
    qconf: async () => (await gridEngine()).qconf,
    qselect: async () => (await gridEngine()).qselect,
  },
  lsf: {
    bsub: async () => (await lsf()).bsub,
    bjobs: async () => (await lsfJobs()).bjobs,
    bkill: async () => (await lsf()).bkill,
    bstop: async () => (await lsf()).bstopOf(true),
    bresume: async () => (await lsf()).bstopOf(false),
    bparams: async () => (await lsf()).bparams,
    bqueues: async () => (await lsf()).bqueues,
    bhosts: async () => (await lsf()).bhosts,
    bhist: async () => (await lsfJobs()).bhist,
    bacct: async () => (await lsfJobs()).bacct,
    lshosts: async () => (await lsf()).lshosts,
    lsid: async () => (await lsf()).lsid,
  },
}
