"""A DRMAA client that passes its own environment to its job, as many workflow managers do."""

import os

import drmaa

with drmaa.Session() as session:
    job = session.createJobTemplate()
    job.remoteCommand = "bash"
    job.args = ["-c", "module load seqtool/1.0; echo $(type -P seqtool) $OWN $(added); kill -ABRT $$"]
    job.workingDirectory = os.getcwd()
    job.jobEnvironment = {**os.environ, "BASH_FUNC_added%%": "() { echo added; }"}
    job.email = ["ada@uni.example", "bob@uni.example"]
    job.blockEmail = True
    job.startTime = "2020/01/05 08:00 +01:00"
    job.outputPath = ":out"
    first = session.runJob(job)

    with open("plain.sh", "w") as script:
        script.write("module load seqtool/1.0; type -P seqtool\n")
    job.args = ["plain.sh"]
    job.jobEnvironment = {}
    job.outputPath = ":plain.out"
    session.wait(session.runJob(job), 600)

    end = session.wait(first, 600)
    print(end.hasExited, end.hasSignal, end.terminatedSignal, end.wasAborted)
