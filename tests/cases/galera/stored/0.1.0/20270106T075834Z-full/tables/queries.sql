SELECT '`nornir_stack`.`heartbeat`', COUNT(*) FROM `nornir_stack`.`heartbeat`; CHECKSUM TABLE `nornir_stack`.`heartbeat`;
SELECT '`shop`.`notes`', COUNT(*) FROM `shop`.`notes`; CHECKSUM TABLE `shop`.`notes`;
