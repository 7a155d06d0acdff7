"""python sql-client.py CONNINFO: runs each line of stdin as a statement, and prints its first column or its error as a JSON line."""
import json
import sys

import psycopg

connection: psycopg.Connection | None = None
for statement in sys.stdin:
    try:
        if connection is None or connection.closed:
            connection = psycopg.connect(sys.argv[1], autocommit=True)
        cursor = connection.execute(statement.encode())
        print(json.dumps({"rows": [str(row[0]) for row in cursor] if cursor.description else []}), flush=True)
    except psycopg.Error as error:
        print(json.dumps({"error": str(error)}), flush=True)
