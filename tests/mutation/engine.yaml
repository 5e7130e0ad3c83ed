dangerous:
  nornir_stack/changes/dry_run_gate.py:
    danger: Sends every change, unless the run is dry, read-only, interrupted or late.
    tests:
      - tests/unit/execution/test_safety_rules.py
      - tests/unit/file_tasks/test_attempts.py
      - tests/unit/changes/test_dry_run_gate.py
      - tests/unit/changes/test_recent.py
      - tests/unit/test_promises.py
    rules: [_is_dry_run, ChangeGate.read, ChangeGate.recent]
    survivors:
      "ChangeGate.recent: no operand: self.pending": The pending change has also discarded all earlier answers.
  nornir_stack/changes/deadlines.py:
    danger: Keeps a late or interrupted thread from changing its host.
    tests: [tests/unit/execution/test_safety_rules.py, tests/unit/changes/test_dry_run_gate.py, tests/unit/test_promises.py]
    rules: [Deadline.with_timeout, Deadline.check, Deadline.check_finished]
  nornir_stack/node/commands.py:
    danger: Runs commands that can cut the connection.
    tests:
      - tests/unit/changes/test_dry_run_gate.py
      - tests/unit/rollback/test_apply_guards.py
      - tests/unit/execution/test_peers.py
      - tests/unit/execution/test_turns.py
      - tests/unit/test_node.py
      - tests/unit/test_promises.py
    rules: [BaseNode.wait_for_turn]
  nornir_stack/node/files.py:
    danger: Overwrites and deletes files.
    tests: [tests/unit/changes/test_dry_run_gate.py, tests/unit/test_node.py, tests/unit/test_foreign_files.py, tests/unit/test_promises.py]
    rules: [FileNode.remove_file]
  nornir_stack/file_tasks/tree/comparison.py:
    danger: Decides which entries of a folder are replaced or deleted.
    tests: [tests/unit/file_tasks/test_trees.py]
  nornir_stack/rollback/apply.py:
    danger: Changes the network of a host, and stops the timer that would restore it.
    tests: [tests/unit/rollback/test_apply_guards.py, tests/unit/rollback/test_apply.py]
    rules: [_Confirmation.run, _Confirmation._wait_for_check, _Confirmation._raise_outcome]
  nornir_stack/node/login_checks.py:
    danger: Stops the timer that would restore the keys of a host.
    tests: [tests/unit/system/test_files_guards.py, tests/unit/test_login_files.py, tests/unit/test_login_timer.py]
  nornir_stack/selection/peers.py:
    danger: Decides which hosts are interrupted together.
    tests: [tests/unit/execution/test_peers.py, tests/unit/test_promises.py]
  nornir_stack/execution/guards.py:
    danger: Chooses the checks that must pass before a host is interrupted.
    tests: [tests/unit/execution/test_safety_rules.py, tests/unit/execution/test_peers.py]
    rules: [guard_checks, _may_run_on]
    survivors:
      "_may_run_on: no operand: {}": The mutant has the same value.
  nornir_stack/execution/runner.py:
    danger: Runs the tasks of nr.run, which can stop services.
    tests: [tests/unit/execution/test_safety_rules.py, tests/unit/test_promises.py]
    rules: [_Calls.call, _Calls.give_turns]
  nornir_stack/chains/run.py:
    danger: Starts the stages of a chain function.
    tests: [tests/unit/execution/test_safety_rules.py, tests/unit/chains/test_functions.py, tests/unit/execution/test_engine_rules.py]
    rules: [Run.ask, Run.include, Run._end_decision]
  nornir_stack/chains/cluster.py:
    danger: Bootstraps a user's cluster, and restarts its members.
    tests: [tests/unit/chains/test_cluster.py]
    rules: [MemberState.has_started, forming_blockers, barrier_problems]
    survivors:
      "forming_blockers: no filter: states[host].problem": The refusal only gets longer.
      "barrier_problems: no operand: 'no member'": Only a word of the message.
  nornir_stack/changes/unwatched_connections.py:
    danger: Hands out connections in a dry run.
    tests: [tests/unit/test_promises.py]
  nornir_stack/execution/subtasks.py:
    danger: Keeps a dry subtask of a real run from changing its host.
    tests: [tests/unit/test_promises.py]
  nornir_stack/changes/turns.py:
    danger: Decides when a host may stop a running service.
    tests: [tests/unit/execution/test_peers.py, tests/unit/execution/test_turns.py]
  nornir_stack/execution/host_tasks.py:
    danger: Repeats a task that has failed, and hides the failures of a dry run.
    tests: [tests/unit/execution/test_host_tasks.py, tests/unit/execution/test_safety_rules.py, tests/unit/chains/test_chain.py]
    rules: [HostTasks.run, HostTasks._run_with_retries, downgrade_dry_run_failures]
  nornir_stack/execution/retries.py:
    danger: Decides whether a task that has changed a host runs again.
    tests: [tests/unit/execution/test_host_tasks.py, tests/unit/execution/test_safety_rules.py, tests/unit/chains/test_chain.py]
    rules: [can_retry]
  nornir_stack/execution/chain_run.py:
    danger: Decides whether a chain goes on to the next step.
    tests: &chain_tests
      - tests/unit/execution/test_safety_rules.py
      - tests/unit/execution/test_engine_rules.py
      - tests/unit/chains/test_functions.py
      - tests/unit/execution/test_peers.py
      - tests/unit/execution/test_background.py
      - tests/unit/execution/test_turns.py
      - tests/unit/test_promises.py
      - tests/unit/chains/test_chain.py
    rules: [run_step, end_decision]
  nornir_stack/execution/stage_run.py:
    danger: Decides whether a stage goes on to the next batch or turn.
    tests: *chain_tests
    rules: [_left_out_hosts, _blocker_of, _judge_batch, _give_stage_turns]
    survivors:
      "_judge_batch: no operand: report.reason": Only the text of the problem.
  nornir_stack/execution/stage_checks.py:
    danger: Decides whether the checks and the guards let a host be interrupted.
    tests: *chain_tests
    rules: [give_turns, ask_guards, check_result, wait_for_check]
    survivors:
      "wait_for_check: no call: context.state.aborted.wait(pause)": Only a pause between two reads.
      "wait_for_check: never: problems != reported": Only a line of the progress.
      "wait_for_check: no operand: problems": Without problems, the lines below change nothing.
  nornir_stack/execution/run_context.py:
    danger: Keeps other runs away, and decides whether an interruption stops the run.
    tests: *chain_tests
    rules: [RunContext.is_stopping]
    survivors:
      "RunContext.lock: no call: interruption.wait(random.uniform(MIN_PAUSE, MAX_PAUSE))": Only a pause between two attempts.
  nornir_stack/execution/chain_parts.py:
    danger: Decides whether a check passes, and what may run in the background.
    tests: &part_tests
      - tests/unit/execution/test_safety_rules.py
      - tests/unit/execution/test_engine_rules.py
      - tests/unit/chains/test_functions.py
      - tests/unit/execution/test_background.py
      - tests/unit/test_promises.py
      - tests/unit/chains/test_chain.py
    rules: [Check.judge, Stage.__post_init__, Stage.interrupts_hosts, _batch_size]
  nornir_stack/chains/chain.py:
    danger: Accepts the parts of a chain. A check among them would never run.
    tests: *part_tests
  nornir_stack/chains/functions.py:
    danger: Accepts the function of a chain. The body of a coroutine or generator would never run.
    tests: *part_tests
  nornir_stack/redaction/masking.py:
    danger: Keeps secrets out of reports, and decides which files others must not read.
    tests: [tests/unit/redaction/test_masking.py, tests/unit/test_secret.py, tests/unit/remote_files/test_secret_files.py]
    rules: [contains_secret, redact_data, redact_line, _is_secret, redact_lines, _redact_key_line]
  nornir_stack/remote_files/diffs.py:
    danger: Keeps the secrets in the old lines of a file out of its diff.
    tests: [tests/unit/redaction/test_masking.py, tests/unit/test_secret_origin.py, tests/unit/remote_files/test_secret_files.py]
    rules: [_redact_removed]
