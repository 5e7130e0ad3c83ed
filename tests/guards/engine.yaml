dangerous:
  nornir_stack/changes.py:
    danger: Sends every change, unless the run is dry, read-only, interrupted or late.
    tests: [tests/unit/test_changes.py, tests/unit/test_promises.py]
  nornir_stack/node.py:
    danger: Overwrites and deletes files, and runs commands that can cut the connection.
    tests:
      - tests/unit/test_changes.py
      - tests/unit/rollback/test_apply_guards.py
      - tests/unit/execution/test_peers.py
      - tests/unit/test_node.py
      - tests/unit/test_foreign_files.py
      - tests/unit/test_promises.py
  nornir_stack/rollback/apply.py:
    danger: Changes the network of a host, and stops the timer that would restore it.
    tests: [tests/unit/rollback/test_apply_guards.py, tests/unit/rollback/test_apply.py]
  nornir_stack/peers.py:
    danger: Decides which hosts are interrupted together.
    tests: [tests/unit/execution/test_peers.py, tests/unit/test_promises.py]
  nornir_stack/execution/guards.py:
    danger: Chooses the checks that must pass before a host is interrupted.
    tests: [tests/unit/execution/test_peers.py]
  nornir_stack/execution/runner.py:
    danger: Runs the tasks of nr.run, which can stop services.
    tests: [tests/unit/test_promises.py]
  nornir_stack/execution/run.py:
    danger: Starts the stages of a chain function.
    tests: [tests/unit/test_chain_functions.py, tests/unit/test_engine_rules.py]
  nornir_stack/cluster.py:
    danger: Bootstraps a user's cluster, and restarts its members.
    tests: [tests/unit/test_cluster.py]
  nornir_stack/watching.py:
    danger: Hands out connections in a dry run.
    tests: [tests/unit/test_promises.py]
  nornir_stack/execution/subtasks.py:
    danger: Keeps a dry subtask of a real run from changing its host.
    tests: [tests/unit/test_promises.py]
  nornir_stack/execution/turns.py:
    danger: Decides when a host may stop a running service.
    tests: [tests/unit/execution/test_peers.py, tests/unit/execution/test_turns.py]
